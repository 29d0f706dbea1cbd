"""`epochgate policy replay`: decide recorded requests again under a candidate policy."""

from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import click

from sidecar.cli.audit.query import TIME
from sidecar.cli.manifests.loader import load_policy, load_routes
from sidecar.cli.options import journal_options
from sidecar.cli.options.common_options import EXISTING_FILE, Word, output_option
from sidecar.cli.output import console
from sidecar.cli.policy.replay import record_source
from sidecar.cli.policy.replay.candidate import Assumptions, Candidate, Replay
from sidecar.cli.policy.replay.flips import FLIPS, Flips, Group, Kind, Tally
from sidecar.cli.policy.replay.record_source import Source
from sidecar.core import canonical
from sidecar.core.reason import BY_CODE
from sidecar.core.rules import policy, routes
from sidecar.core.rules.evaluation_context import Workload
from sidecar.core.rules.policy import Policy

ASSUMPTIONS = (
    "a valid lease, no halt, each recorded header sent once and in one spelling, parent decisions "
    "that are recent enough, and no body that names another model than the header"
)
FAIL_ON = {
    "permit-to-deny": (Kind.TIGHTER,), "deny-to-permit": (Kind.LOOSER,), "any": FLIPS,
}  # fmt: skip
LISTED = (Kind.LOOSER, Kind.TIGHTER, Kind.OBSERVED, Kind.MOVED)

EXAMPLE = """\b
Example:
  epochgate policy replay --audit AUDIT_FOLDER --candidate policy.yaml \\
      --routes routes.yaml
  epochgate audit query AUDIT_FOLDER --since 1h -o json > log.jsonl
  epochgate policy replay --audit log.jsonl --candidate policy.yaml \\
      --fail-on-flip deny-to-permit
"""

_OPTIONS = (
    click.option("--audit", "place", required=True, type=click.Path(path_type=Path, exists=True),
                 help="Audit log to replay: its folder, the folder of an export (`epochgate audit "
                      "export`), or a file of records."),
    click.option("--candidate", required=True, type=EXISTING_FILE,
                 help="New policy to try on the recorded requests."),
    click.option("--routes", "table", type=EXISTING_FILE,
                 help="Route table to use with the new policy. Without this option, the command "
                      "assumes that every path has a route."),
    click.option("--recorded-under", "earlier", multiple=True, type=EXISTING_FILE,
                 help="Policy that was in force when the log was written. This policy lists "
                      "the headers that were recorded. Can be repeated."),
    click.option("--service", default="", help="Service name for expressions that use "
                                               "workload.service."),
    click.option("--region", default="", help="Region name for expressions that use "
                                              "workload.region."),
    click.option("--instance", default="", help="Instance name for expressions that use "
                                                "workload.instance."),
    click.option("--since", type=TIME,
                 help="Replay only decisions since this time, such as 15m (15 minutes ago) or "
                      "2026-11-26T05:00:00Z."),
    click.option("--until", type=TIME,
                 help="Replay only decisions before this time, such as 15m (15 minutes ago) or "
                      "2026-11-26T05:00:00Z."),
    journal_options.KEYS,
    journal_options.KEY_FILE,
    click.option("--insecure-no-verify", "unverified", is_flag=True,
                 help="Do not verify the log. This takes half the time, but the records may be "
                      "forged."),
    click.option("--fail-on-flip", "fail_on", type=Word(list(FAIL_ON)),
                 help="Exit with status 83 if the new policy causes at least one change of this "
                      "kind."),
    output_option,
)  # fmt: skip


def _options(command: Callable[..., None]) -> Callable[..., None]:
    for option in reversed(_OPTIONS):
        command = option(command)
    return command


@click.command(epilog=EXAMPLE)
@_options
@click.pass_context
def replay(
    context: click.Context, /, candidate: Path, fail_on: str | None, output: str,
    **values: Any,  # noqa: ANN401, click's options
) -> None:  # fmt: skip
    """Show which recorded decisions would change under a new policy.

    The command verifies the log while reading it. Requests of health probes are missing in the
    result, because they are not recorded. If a record lacks a value that the new policy needs, the
    command counts the decision as not replayable and names the value.

    Exit status 80: the log is not valid, and there is no result. 83: there is a change of the
    kind given with --fail-on-flip.
    """
    trial, sources = _read(load_policy(candidate), **values)
    flips = Flips()
    for source in sources:
        flips.merge(source.replay.flips)
    if output == "json":
        console.print_json(_as_json(trial, sources, flips))
    else:
        _show(trial, sources, flips)
    if fail_on is not None and flips.count(*FAIL_ON[fail_on]):
        context.exit(console.DIFFERENT)


def _read(
    raw: bytes, *, place: Path, table: Path | None, earlier: tuple[Path, ...],
    since: int | None, until: int | None, keys: tuple[str, ...], key_file: Path | None,
    unverified: bool, **where: str,
) -> tuple[Policy, list[Source]]:  # fmt: skip
    """Replay all logs in a folder or file; raise an error if one fails its verification."""
    known_keys = journal_options.read_log_keys(keys, key_file)
    route_table = None if table is None else routes.parse(load_routes(table))
    trial = Candidate(raw, Assumptions(route_table, Workload(**where), _recorded_headers(earlier)))
    sources = list(
        record_source.read(
            place, known_keys, lambda: Replay(trial, since, until), verify=not unverified
        )
    )
    _refuse_broken(sources)
    return trial.policy, sources


def _recorded_headers(files: Sequence[Path]) -> dict[str, tuple[str, ...]]:
    """Return the headers that each policy has recorded, by the digest of the policy."""
    headers = {}
    for file in files:
        raw = load_policy(file)
        headers[canonical.digest(raw)] = tuple(
            name.decode() for name in policy.parse(raw).audit_policy.headers
        )
    return headers


def _refuse_broken(sources: Sequence[Source]) -> None:
    for source in sources:
        if source.result == record_source.FAILED:
            raise console.CliError(
                f"{source.path}: verification failed: {'; '.join(source.why)}; "
                "run: epochgate audit verify",
                console.VERIFICATION_FAILED,
            )


def _show(trial: Policy, sources: Sequence[Source], flips: Flips) -> None:
    for source in sources:
        console.print_text(f"{source.result}: {source.kind} {source.path}")
        for why in source.why:
            console.print_text(f"  not checked  {why}")
    outside = f", {flips.outside:,} outside the given time" if flips.outside else ""
    broken = f", {flips.unreadable:,} unreadable lines" if flips.unreadable else ""
    console.print_text(f"{flips.records:,} records, {flips.decisions:,} decisions{outside}{broken}")
    console.print_text(f"candidate {trial.name} {trial.sha256}")
    console.print_text(f"assumptions: {ASSUMPTIONS}")
    for kind in Kind:
        share = flips.count(kind) / max(flips.decisions, 1)
        console.print_text(f"  {kind.value:21}{flips.count(kind):>12,}{share:>8.1%}")
    _table(flips)
    _unknown(flips)


def _table(flips: Flips) -> None:
    rows = [
        (group.kind.value, f"{tally.count:,}", _reason(group.was), group.was_rule, group.route,
         _reason(group.now), group.now_rule, " ".join(tally.examples))
        for group, tally in flips
        if group.kind in LISTED
    ]  # fmt: skip
    if rows:
        console.print_text()
        headers = ("change", "count", "was", "rule", "route", "now", "rule", "for example")
        console.table(headers, rows)


def _unknown(flips: Flips) -> None:
    merged: dict[tuple[str, str, str | None], Tally] = {}
    for group, tally in flips:
        if group.kind is Kind.UNKNOWN:
            into = merged.setdefault((group.why, group.decision, group.route), Tally())
            into.count += tally.count
            into.examples = into.examples or tally.examples
    if not merged:
        return
    console.print_text()
    rows = [
        (why, decision, route, f"{tally.count:,}", " ".join(tally.examples))
        for (why, decision, route), tally in sorted(merged.items(), key=lambda item: -item[1].count)
    ]
    console.table(("not replayable", "was", "route", "count", "for example"), rows)


def _reason(code: str | None) -> str:
    if code is None:
        return "permit"
    known = BY_CODE.get(code)
    return code if known is None else f"{code} {known.slug}"


def _as_json(trial: Policy, sources: Sequence[Source], flips: Flips) -> dict[str, object]:
    by_reason = Counter[str]()
    for group, tally in flips:
        if group.kind is Kind.UNKNOWN:
            by_reason[group.why] += tally.count
    return {
        "candidate": {"name": trial.name, "sha256": trial.sha256},
        "logs": [
            {"path": str(one.path), "kind": one.kind, "result": one.result, "unchecked": one.why}
            for one in sources
        ],
        "records": flips.records,
        "decisions": flips.decisions,
        "outside": flips.outside,
        "unreadable": flips.unreadable,
        "kinds": {kind.value: flips.count(kind) for kind in Kind},
        "not_replayable": dict(by_reason.most_common()),
        "groups": [
            _group(group, tally) for group, tally in flips if group.kind is not Kind.SAME
        ],
    }  # fmt: skip


def _group(group: Group, tally: Tally) -> dict[str, object]:
    return {
        "kind": group.kind.value, "count": tally.count,
        "was": {"decision": group.decision, "reason": group.was, "rule": group.was_rule},
        "route": group.route, "now": {"reason": group.now, "rule": group.now_rule},
        "why": group.why or None, "examples": tally.examples,
    }  # fmt: skip
