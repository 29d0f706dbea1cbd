"""`epochgate policy diff`: show what differs between two policies, and which way it works."""

from collections.abc import Sequence
from pathlib import Path

import click

from sidecar import terminal
from sidecar.cli.options.common_options import EXISTING_FILE, output_option
from sidecar.cli.options.peer_options import PeerOptions, peer_options
from sidecar.cli.options.service_option import for_option
from sidecar.core import canonical
from sidecar.policy.diff import effect
from sidecar.policy.diff.differences import Change, compare_bytes
from sidecar.policy.diff.effect import Effect
from sidecar.policy.manifests.loader import load_policy

SHOWN = 60  # characters of a text in a table; `-o json` prints the whole text

SUMMARIES = {
    Effect.NONE: "no decision changes",
    Effect.LOOSENS: "loosens: every request that is permitted now stays permitted",
    Effect.TIGHTENS: "tightens: every request that is denied now stays denied",
    Effect.EITHER: "may loosen and tighten; to see the effect, run: epochgate policy replay",
}


@click.command(
    epilog="\b\nExample:\n  epochgate examples policies --out .\n"
    "  epochgate policy diff policies/openai.yaml policy.yaml\n"
    "  epochgate policy diff --for model policy.yaml"
)
@click.argument("old", type=EXISTING_FILE)
@click.argument("new", type=EXISTING_FILE, required=False)
@for_option(
    "Compare one file with the policy that the newest epoch on the peers names for this service."
)
@peer_options
@output_option
def diff(
    *, old: Path, new: Path | None, for_service: str | None, options: PeerOptions, output: str
) -> None:
    """Show the differences between two policies.

    The command prints the effect of each difference. `loosens` means that the new policy may permit
    more requests. It still permits every request that the old policy permits. `tightens` means that
    the new policy may deny more requests. It still denies every request that the old policy denies.
    `none` means that no decision changes. `either` means that the new policy may permit more
    requests, deny more requests, or both. For `inFlight`, `loosens` means that running requests may
    continue for longer, and `tightens` means that they are cut earlier.

    The command ignores comments and the order of keys. Expressions are equal if they compile to the
    same code.

    OLD and NEW are YAML files or the output of `epochgate policy build`. With --for, give
    only the new file.

    Exit status 83: the policies differ.
    """
    if for_service is not None and new is None:
        from sidecar.cli.epoch.in_force import read_in_force  # noqa: PLC0415 (slow to import)

        raws = read_in_force(options, for_service).policy, load_policy(old)
    elif for_service is None and new is not None:
        raws = load_policy(old), load_policy(new)
    else:
        raise click.UsageError("give the files OLD and NEW, or --for SERVICE and one file")
    changes = compare_bytes(*raws)
    total = effect.combine(change.effect for change in changes)
    if output == "json":
        terminal.print_json(_as_json(raws, changes, total))
    else:
        _show(changes, total)
    if changes:
        click.get_current_context().exit(terminal.DIFFERENT)


def _show(changes: Sequence[Change], total: Effect) -> None:
    if not changes:
        terminal.print_text("no difference")
        return
    rows = [
        (
            change.where,
            change.what,
            _short(change.before),
            _short(change.after),
            change.effect.value,
        )
        for change in changes
    ]
    terminal.table(("where", "what", "before", "after", "effect"), rows)
    terminal.print_text(f"{len(changes)} differences: {SUMMARIES[total]}")


def _short(text: str) -> str:
    return text if len(text) <= SHOWN else text[: SHOWN - 3] + "..."


def _as_json(
    raws: tuple[bytes, bytes], changes: Sequence[Change], total: Effect
) -> dict[str, object]:
    before, after = (canonical.digest(raw) for raw in raws)
    return {
        "old": before,
        "new": after,
        "effect": total.value,
        "changes": [
            {
                "where": change.where,
                "what": change.what,
                "before": change.before or None,
                "after": change.after or None,
                "effect": change.effect.value,
            }
            for change in changes
        ],
    }
