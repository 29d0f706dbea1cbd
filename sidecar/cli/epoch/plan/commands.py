"""`epochgate epoch plan`: show how the fleet differs from the files, and write the draft."""

from dataclasses import replace
from pathlib import Path

import click

from sidecar import terminal
from sidecar.authority.signing import object_signer
from sidecar.cli.epoch.plan import comparison, kept_draft, wanted_files
from sidecar.cli.epoch.plan.comparison import Comparison
from sidecar.cli.epoch.plan.report import Report
from sidecar.cli.epoch.plan.wanted_files import WantedFiles
from sidecar.cli.epoch.review import review_epoch
from sidecar.cli.options.common_options import EXISTING_FOLDER, FILE, Word
from sidecar.cli.options.peer_options import PeerOptions, peer_options
from sidecar.core import canonical
from sidecar.core.objects import epoch
from sidecar.deployment.scaffold.policies import POLICY_FILE, ROUTES_FILE
from sidecar.policy.testing.before_signing import case_warnings, refuse_if_any
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.terminal import CliError

EXAMPLES = """\b
Examples:
  # How does the fleet differ from the files?
  epochgate epoch plan

\b
  # The same as text for a pull request, and write the draft if it differs:
  epochgate epoch plan --draft draft.json -o markdown
"""


class _Format(Word):
    """As in all commands, `table` is another name of the output for people."""

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        return super().convert(value, param, ctx).replace("table", "text")


@click.command(epilog=EXAMPLES)
@click.argument("folder", type=EXISTING_FOLDER, required=False)
@click.option(
    "--draft",
    type=FILE,
    help="If the fleet differs, write the draft of the next epoch to this file. An equal "
    "draft in the file stays, with its signatures.",
)
@click.option(
    "--reason", default="", help="Reason for the new epoch, as free text. The draft contains it."
)
@click.option(
    "--url",
    metavar="URL",
    help="Status port of an authority, to read the fleet without a password.  [default: "
    "the peers, or listen.status in --config if there is no password]",
)
@click.option(
    "--strict",
    is_flag=True,
    help="If the fleet differs, run the test cases beside each policy. If one fails or cannot "
    "be run, write no draft and exit with status 65.",
)
@peer_options
@click.option(
    "-o",
    "--output",
    type=_Format(["table", "text", "markdown", "json"]),
    default="text",
    help="Output format. `table` and `text` both select the default, which is for "
    "people. `markdown` is for a pull request.",
)
def plan(
    *,
    options: PeerOptions,
    folder: Path | None,
    draft: Path | None,
    reason: str,
    url: str | None,
    strict: bool,
    output: str,
) -> None:
    """Show how the fleet differs from the files in FOLDER.

    policy.yaml and routes.yaml are for all services. A service with a policy or routes of its own
    has them in services/NAME/. All other settings of the newest epoch stay as they are. By default,
    FOLDER is that of authority.yaml. Peers and trust document never come from FOLDER.

    The command needs no key, and signs and publishes nothing. It reads the peers with
    passwords/writer or the read-only passwords/viewer. If there is neither, it gets the signed
    epoch from an authority, and the files of this epoch from Git.

    Exit status 0: no difference. 83: the fleet differs. 65: a file is wrong. 69: the fleet does not
    answer. 80: its epoch does not verify. 81: Git lacks the files of this epoch.
    """
    folder = folder or (options.config.parent if options.config else Path())
    files = wanted_files.read(folder)
    try:
        found = comparison.compare(options, url, folder, files)
        if strict and found.differs:
            refuse_if_any(_run_cases(folder, files))
        report = _draft(found, draft, reason) if found.differs else Report(found, None, None)
    except CeremonyError as error:
        hint = " (--force is an option of `epoch issue --draft`)" * ("--force" in str(error))
        raise CliError(f"plan: {error}{hint}", terminal.BAD_DATA) from None
    report.print(output)
    if found.differs:
        click.get_current_context().exit(terminal.DIFFERENT)


def _run_cases(folder: Path, files: WantedFiles) -> list[str]:
    found = case_warnings([folder / POLICY_FILE], files.policy, files.routes)
    for name, (policy, routes) in files.by_service.items():
        source = folder / wanted_files.SERVICES / name / (POLICY_FILE if policy else ROUTES_FILE)
        found += case_warnings([source], policy or files.policy, routes or files.routes)
    return found


def _draft(found: Comparison, file: Path | None, reason: str) -> Report:
    before, planned = found.before, replace(found.plan, reason=reason)
    if file is None:
        kept = None
        statement = object_signer.draft_epoch(planned, before.trust, before.epoch, before.now)
    else:
        kept = kept_draft.keep(file, planned, before)
        statement = kept.draft.sealed.unverified_payload
    raws = (*planned.blobs, *(before.plan.blobs if before.plan else ()))
    blobs = {canonical.digest(raw): raw for raw in raws}
    new = canonical.load(statement, epoch.Statement, epoch.MAX_BYTES).predicate
    old = None if before.epoch is None else before.epoch.predicate
    return Report(found, review_epoch(new, old, blobs.get), kept)
