"""`epochgate policy replay`: show what a policy does with recorded or logged requests."""

from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import click

from sidecar import terminal
from sidecar.cli.epoch.in_force import read_in_force
from sidecar.cli.epoch.past import GOVERNANCE, read_past
from sidecar.cli.options import journal_options
from sidecar.cli.options.common_options import EXISTING_FILE, Word, output_option
from sidecar.cli.options.peer_options import PeerOptions, peer_options
from sidecar.cli.options.period_options import TIME
from sidecar.cli.options.service_option import for_option
from sidecar.cli.policy.replay import denial_report, flip_report, record_source
from sidecar.cli.policy.replay.access_log import source as access_log
from sidecar.cli.policy.replay.access_log.source import LogSummary
from sidecar.cli.policy.replay.denial_report import ROWS_MAX
from sidecar.cli.policy.replay.record_source import Source
from sidecar.core import canonical
from sidecar.core.rules import policy, routes
from sidecar.core.rules.enforcement import LET_THROUGH
from sidecar.core.rules.workload import Workload
from sidecar.policy.manifests.loader import load_policy, load_routes
from sidecar.policy.replay.access_log.logged_request import Findings
from sidecar.policy.replay.candidate import Assumptions, Candidate
from sidecar.policy.replay.denials import Denials, Result
from sidecar.policy.replay.flips import FLIPS, Flips, Kind
from sidecar.policy.replay.log_replay import Replay
from sidecar.policy.replay.signed_replay import ASSUMPTIONS, Finding, SignedReplay, SignedRules

LOG_ASSUMPTIONS = (
    "a fresh lease and epoch, no halt, each logged header sent once, and no request over a limit "
    "of the sidecar"
)
FAIL_ON = {
    "permit-to-deny": (Kind.TIGHTER,),
    "deny-to-permit": (Kind.LOOSER,),
    "any": FLIPS,
}

EXAMPLE = """\b
Example:
  epochgate policy replay --access-log access.log --candidate policy.yaml \\
      --routes routes.yaml
  epochgate policy replay --audit AUDIT_FOLDER --since 1h
  epochgate policy replay --audit AUDIT_FOLDER --as-signed
  epochgate policy replay --audit AUDIT_FOLDER --candidate policy.yaml \\
      --routes routes.yaml
  epochgate audit query AUDIT_FOLDER --since 1h -o json > log.jsonl
  epochgate policy replay --audit log.jsonl --candidate policy.yaml \\
      --fail-on-flip deny-to-permit
"""

_OPTIONS = (
    click.option(
        "--audit",
        "place",
        type=click.Path(path_type=Path, exists=True),
        help="Audit log to replay: its folder, the folder of an export (`epochgate audit "
        "export`), or a file of records.",
    ),
    click.option(
        "--access-log",
        "access_logs",
        multiple=True,
        metavar="FILE",
        type=click.Path(path_type=Path, exists=True, dir_okay=False, allow_dash=True),
        help="Access log to replay instead of an audit log: of nginx, Apache, Envoy, "
        "uvicorn or Ollama, or JSON lines. It may be compressed. - reads standard "
        "input. Can be repeated.",
    ),
    click.option(
        "--candidate",
        type=EXISTING_FILE,
        help="New policy to try on the requests. Without this option, the command reports "
        "the decisions in the audit log as they are.",
    ),
    click.option(
        "--as-signed",
        is_flag=True,
        help="Decide each recorded request again under the policy and the routes that "
        "were in force for it. The command reads them from the peers or from "
        "--governance.",
    ),
    GOVERNANCE,
    click.option(
        "--routes",
        "table",
        type=EXISTING_FILE,
        help="Route table to use with the new policy. Without this option, the command "
        "assumes that every path has a route.",
    ),
    click.option(
        "--recorded-under",
        "earlier",
        multiple=True,
        type=EXISTING_FILE,
        help="Policy that was in force when the log was written. This policy lists "
        "the headers that were recorded. Can be repeated.",
    ),
    for_option(
        "Replay only the decisions of this service. The command reads from the peers what "
        "is in force for it, and uses this as the default of --routes, --recorded-under and "
        "--service, and with --access-log of --candidate."
    ),
    click.option(
        "--service", default="", help="Service name for expressions that use workload.service."
    ),
    click.option(
        "--region", default="", help="Region name for expressions that use workload.region."
    ),
    click.option(
        "--instance", default="", help="Instance name for expressions that use workload.instance."
    ),
    click.option(
        "--since",
        type=TIME,
        help="Replay only decisions since this time, such as 15m (15 minutes ago) or "
        "2026-11-26T05:00:00Z.",
    ),
    click.option(
        "--until",
        type=TIME,
        help="Replay only decisions before this time, such as 15m (15 minutes ago) or "
        "2026-11-26T05:00:00Z.",
    ),
    journal_options.KEYS,
    journal_options.KEY_FILE,
    click.option(
        "--insecure-no-verify",
        "unverified",
        is_flag=True,
        help="Do not verify the log. This takes half the time, but the records may be forged.",
    ),
    click.option(
        "--fail-on-flip",
        "fail_on",
        type=Word(list(FAIL_ON)),
        help="Exit with status 83 if the new policy causes at least one change of this "
        "kind. A request that would be denied counts as permit-to-deny.",
    ),
    output_option,
)


@dataclass(frozen=True, slots=True)
class _Given:
    """The values of the options above."""

    place: Path | None
    access_logs: tuple[Path, ...]
    candidate: Path | None
    as_signed: bool
    folders: tuple[Path, ...]
    table: Path | None
    earlier: tuple[Path, ...]
    for_service: str | None
    options: PeerOptions
    service: str
    region: str
    instance: str
    since: int | None
    until: int | None
    keys: tuple[str, ...]
    key_file: Path | None
    unverified: bool
    fail_on: str | None
    output: str


def _options(command: Callable[..., None]) -> Callable[..., None]:
    for option in reversed(_OPTIONS):
        command = option(command)
    return command


@click.command(epilog=EXAMPLE)
@_options
@peer_options
@click.pass_context
def replay(context: click.Context, /, **values: Any) -> None:  # noqa: ANN401, click's options
    """Show which requests a policy would deny, from an audit log or an access log.

    With --access-log and --candidate, the command lists the logged requests that the policy would
    deny. It needs no fleet. With --audit alone, it lists the requests that a mirror or a policy in
    observe mode would have denied, and those that were denied. With --audit and --candidate, it
    shows which recorded decisions would change under the new policy. With --audit and --as-signed,
    it shows what was let through only because of observe mode, and each decision that differs from
    the signed policy.

    An audit log is verified while it is read. It does not contain health probes. If a log lacks a
    value that the policy needs, the command does not guess: it counts the request separately and
    names the value.

    Exit status 80: the audit log is not valid, and there is no result. 83: there is a change of the
    kind given with --fail-on-flip, or a decision differs from the signed policy.
    """
    given = _Given(**values)
    _check_usage(given)
    if given.as_signed:
        context.exit(terminal.DIFFERENT if _replay_as_signed(given) else 0)
    candidate = _load_candidate(given)
    if given.access_logs:
        assert candidate is not None, "checked above"
        found = _replay_access_logs(given, candidate)
    elif candidate is None:
        found = _report_recorded(given)
    else:
        found = _replay_recorded(given, candidate)
    if given.fail_on is not None and found.intersection(FAIL_ON[given.fail_on]):
        context.exit(terminal.DIFFERENT)


def _check_usage(given: _Given) -> None:
    if (given.place is None) == (not given.access_logs):
        raise click.UsageError("give either --audit FOLDER or --access-log FILE")
    others = (given.access_logs, given.candidate, given.table, given.earlier, given.fail_on)
    if given.as_signed and any(others):
        raise click.UsageError(
            "--as-signed replays an audit log under its own policies; leave out --access-log, "
            "--candidate, --routes, --recorded-under and --fail-on-flip"
        )
    if given.folders and not given.as_signed:
        raise click.UsageError("--governance needs --as-signed")
    needs_policy = not given.for_service if given.access_logs else given.table or given.earlier
    if given.candidate is None and needs_policy:
        raise click.UsageError("give the policy to try with --candidate FILE")
    if given.access_logs and (given.earlier or given.keys or given.key_file):
        raise click.UsageError("--recorded-under, --key and --key-file need --audit")


def _load_candidate(given: _Given) -> Candidate | None:
    if given.candidate is None and not given.access_logs:
        return None
    raw = None if given.candidate is None else load_policy(given.candidate)
    raw_routes = None if given.table is None else load_routes(given.table)
    earlier = [load_policy(file) for file in given.earlier]
    if given.for_service:
        in_force = read_in_force(given.options, given.for_service)
        raw, raw_routes = raw or in_force.policy, raw_routes or in_force.routes
        earlier.append(in_force.policy)
    assert raw is not None, "checked with the options"
    table = None if raw_routes is None else routes.parse(raw_routes)
    workload = Workload(given.service or given.for_service or "", given.region, given.instance)
    return Candidate(raw, Assumptions(table, workload, _recorded_headers(earlier)))


def _recorded_headers(policies: Sequence[bytes]) -> dict[str, tuple[str, ...]]:
    """Return the headers that each policy has recorded, by the digest of the policy."""
    return {
        canonical.digest(raw): tuple(
            name.decode() for name in policy.parse(raw).audit_policy.headers
        )
        for raw in policies
    }


def _replay_access_logs(given: _Given, candidate: Candidate) -> set[Kind]:
    """Print which logged requests the candidate would deny; return the kinds of changes."""
    denials, findings, tried = Denials(), Findings(candidate), candidate.policy
    logs = [
        access_log.replay(path, findings, denials, given.since, given.until)
        for path in given.access_logs
    ]
    if not any(log.formats for log in logs):
        problem = f"{', '.join(log.name for log in logs)}: is empty, so there is nothing to replay"
        raise terminal.CliError(f"--access-log: {problem}", terminal.BAD_DATA)
    if given.output == "json":
        terminal.print_json(
            {
                "candidate": {"name": tried.name, "sha256": tried.sha256},
                "logs": [{**asdict(log), "formats": dict(log.formats)} for log in logs],
                **denial_report.as_json(denials),
            }
        )
    else:
        for log in logs:
            _show_access_log(log)
        terminal.print_text(f"candidate {tried.name} {tried.sha256}")
        any_route = "" if candidate.table.raw else "; without --routes, no health probe is exempt"
        terminal.print_text(f"assumptions: {LOG_ASSUMPTIONS}{any_route}")
        denial_report.show(denials)
    return _changes(denials)


def _show_access_log(log: LogSummary) -> None:
    formats = ", ".join(f"{count:,} {name}" for name, count in log.formats.most_common())
    terminal.print_text(f"access log {log.name}: requests by format: {formats or 'none'}")
    for count, what in (
        (log.skipped, f"lines without a request, first in line {log.first_skipped}"),
        (log.outside, "requests outside the given time"),
        (log.undated, "requests included because they have no time with a time zone"),
    ):
        if count:
            terminal.print_text(f"  {what}: {count:,}")


def _report_recorded(given: _Given) -> set[Kind]:
    """Print which requests were or would have been denied; return the kinds of changes."""
    sources, flips = _read_audit_logs(given, candidate=None)
    denials = Denials()
    for source in sources:
        denials.merge(source.replay.denials)
    if given.output == "json":
        logs = flip_report.logs_as_json(sources, flips)
        terminal.print_json({**logs, **denial_report.as_json(denials)})
    else:
        flip_report.show_logs(sources, flips)
        denial_report.show(denials)
    return _changes(denials)


def _changes(denials: Denials) -> set[Kind]:
    return {Kind.TIGHTER} if denials.results[Result.WOULD_DENY] else set()


def _replay_recorded(given: _Given, candidate: Candidate) -> set[Kind]:
    """Print which recorded decisions the candidate changes; return the kinds of changes."""
    sources, flips = _read_audit_logs(given, candidate)
    if given.output == "json":
        terminal.print_json(flip_report.as_json(candidate.policy, sources, flips))
    else:
        flip_report.show(candidate.policy, sources, flips)
    return {kind for kind in Kind if flips.count(kind)}


def _replay_as_signed(given: _Given) -> int:
    """Print how the recorded decisions compare with the signed policies; return how many differ."""
    past = read_past(given.options, given.folders)
    epochs = {one.sha256: one.predicate for one in past.epochs}
    workload = Workload(given.service, given.region, given.instance)
    rules = SignedRules(epochs.get, past.find, workload)
    sources, flips = _read_audit_logs(given, candidate=None, rules=rules)
    found = SignedReplay(rules)
    for source in sources:
        assert source.replay.signed is not None
        found.merge(source.replay.signed)
    if given.output == "json":
        logs = flip_report.logs_as_json(sources, flips)
        terminal.print_json({**logs, **_signed_json(found)})
    else:
        flip_report.show_logs(sources, flips)
        _show_signed(found)
    return found.count("differ")


def _show_signed(found: SignedReplay) -> None:
    """Print the number of decisions for each result, and tables of all that does not agree."""
    terminal.print_text(f"assumptions: {ASSUMPTIONS}")
    for label, count in (
        ("agree with the signed policy", found.count("agree")),
        ("differ", found.count("differ")),
        ("not replayable", found.count("not replayable")),
        (f"of all: {LET_THROUGH}", found.count_observed()),
    ):
        terminal.print_text(f"  {label:36}{count:>12,}")
    _signed_table(found, "Different from the signed policy:", lambda one: one.result == "differ")
    _signed_table(found, "Let through only because of observe mode:", lambda one: one.is_observed)
    _signed_table(found, "Not replayable:", lambda one: one.result == "not replayable")


def _signed_table(found: SignedReplay, title: str, is_listed: Callable[[Finding], bool]) -> None:
    groups = [(finding, tally) for finding, tally in found if is_listed(finding)]
    if not groups:
        return
    terminal.print_text("", title)
    rows = [
        (
            finding.epoch,
            f"{tally.count:,}",
            finding.recorded,
            finding.why or "the same",
            tally.examples[0],
        )
        for finding, tally in groups[:ROWS_MAX]
    ]
    terminal.table(("epoch", "count", "recorded", "replay", "for example"), rows)
    if rest := groups[ROWS_MAX:]:
        count = sum(tally.count for _, tally in rest)
        terminal.print_text(f"... and {count:,} decisions in further rows; -o json lists all")


def _signed_json(found: SignedReplay) -> dict[str, object]:
    """Return the whole report as values for JSON."""
    return {
        "agree": found.count("agree"),
        "differ": found.count("differ"),
        "not_replayable": found.count("not replayable"),
        "observed": found.count_observed(),
        "groups": [
            {
                "result": finding.result,
                "epoch": finding.epoch,
                "recorded": finding.recorded,
                "observed": finding.is_observed,
                "why": finding.why or None,
                "count": tally.count,
                "examples": tally.examples,
            }
            for finding, tally in found
        ],
    }


def _read_audit_logs(
    given: _Given, candidate: Candidate | None, rules: SignedRules | None = None
) -> tuple[list[Source], Flips]:
    """Replay all logs in a folder or file; raise an error if one fails its verification."""
    assert given.place is not None, "checked with the options"
    sources = list(
        record_source.read(
            given.place,
            journal_options.read_log_keys(given.keys, given.key_file),
            lambda: Replay(
                candidate,
                given.since,
                given.until,
                given.for_service or "",
                None if rules is None else SignedReplay(rules),
            ),
            verify=not given.unverified,
        )
    )
    flips = Flips()
    for source in sources:
        if source.result == record_source.FAILED:
            raise terminal.CliError(
                f"{source.path}: verification failed: {'; '.join(source.why)}; "
                "run: epochgate audit verify",
                terminal.VERIFICATION_FAILED,
            )
        flips.merge(source.replay.flips)
    return sources, flips
