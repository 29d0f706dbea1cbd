"""`epochgate status`: show the state of a sidecar, an authority or a fleet."""

import http.client
import json
import time
import urllib.error
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import click

from sidecar import terminal
from sidecar.cli.options.common_options import FILE, output_option
from sidecar.cli.output import audit_space, guarantee_labels
from sidecar.cli.output.next_command import CONTEXT_DOMAIN
from sidecar.core import expiry
from sidecar.core.reason import BY_CODE
from sidecar.deployment.http_client import check_url, open_url
from sidecar.runtime.host import bounded_read
from sidecar.terminal import BAD_DATA, UNAVAILABLE, CliError, print_json, table

DEFAULT_URL = "http://127.0.0.1:17011"
STATE = bounded_read.Limit(  # an authority sends about 400 bytes for each instance
    "the answer of a status port",
    32 * bounded_read.MIB,
    "show a part of the fleet with epochgate status --fleet --service NAME",
)
TIMEOUT_S = 5
_STOPS = {"all": "everything here", "matching": "matching requests", "nothing": "nothing here"}
_VARIANTS = {"within": "the policy itself", "otherwise": "what it has for the other pods"}

EXAMPLES = """\b
Examples:
  epochgate status
  epochgate status --url http://127.0.0.1:17012 --watch
  epochgate status --fleet
"""


@click.command(epilog=EXAMPLES)
@click.option(
    "--url",
    default=DEFAULT_URL,
    show_default=True,
    help="URL of the status port of a sidecar or an authority.",
)
@output_option
@click.option(
    "-w", "--watch", is_flag=True, help="Show the state again every second, until interrupted."
)
@click.option(
    "--fleet",
    "whole",
    is_flag=True,
    help="Show the state of each sidecar and each authority in the fleet. The command "
    "reads their reports and beats from the peers.",
)
@click.option(
    "--service",
    "services",
    multiple=True,
    metavar="NAME",
    help="With --fleet, show only the sidecars of this service. Repeat the option for "
    "several services.",
)
@click.option(
    "--config",
    type=FILE,
    help="Configuration file of the authority (authority.yaml), which contains the "
    "addresses of the peers. Required with --fleet.",
)
def status(
    url: str,
    output: str,
    config: Path | None,
    services: tuple[str, ...],
    *,
    watch: bool,
    whole: bool,
) -> None:
    """Show the state of a sidecar, an authority or the whole fleet.

    For a sidecar, the command shows the lease, the epoch, the peers and the workers. If the sidecar
    denies requests, the command also shows the reason. For sidecars and authorities, it lists when
    the epoch, the trust document, keys and certificates expire.

    For the fleet, the command shows a sidecar that has stopped reporting as `silent`, and names the
    authority, peer, clock or disk that is at fault.

    Exit status 75: --config lists the peers of several regions, and one of them may not have been
    read.
    """
    if services and not whole:
        raise click.UsageError("--service selects sidecars of the fleet; add --fleet")
    while True:
        if whole:
            # Imported here: asking a status port needs no peers.
            from sidecar.cli.fleet_status import overview  # noqa: PLC0415

            overview.print_fleet(config, output, services, one_line=watch)
        else:
            _print_one(url, output, one_line=watch)
        if not watch:
            return
        terminal.print_text()
        time.sleep(1)


def _print_one(url: str, output: str, *, one_line: bool) -> None:
    value = fetch_state(url)
    check_domain(url, value.get("domain"))
    if output == "json":
        terminal.print_json_line(value) if one_line else print_json(value)
    else:
        _print_state(value)


def check_domain(url: str, found: object) -> None:
    """Refuse another gate that has taken the status port of the context's sidecar."""
    wanted = click.get_current_context().meta.get(CONTEXT_DOMAIN, lambda: None)()
    if wanted and found and found != wanted:
        problem = f"a sidecar of the domain {found} answers there, not the one of {wanted}"
        raise CliError(f"{url}: {problem}; end that sidecar, or change listen.status", UNAVAILABLE)


def _print_state(value: Mapping[str, Any]) -> None:
    try:
        figures = {name: item for name, item in value.items() if name not in ("peers", "expiries")}
        rows = list(_sidecar_rows(value) if "state" in value else _flat_rows(figures))
        peers = list(_peer_rows(value.get("peers") or {}))
        authorities = list(_authority_rows(value["authorities"])) if "clock" in value else []
        workers = [_worker_row(worker) for worker in value.get("workers") or ()]
        sinks = [_sink_row(name, sink) for name, sink in (value.get("sinks") or {}).items()]
        expiries = [_expiry_row(entry) for entry in value.get("expiries") or ()]
        warnings = list(_warnings(value))
    except (KeyError, TypeError, AttributeError, ValueError, OverflowError):
        message = "status: this version can't show the answer as a table; use -o json"
        raise CliError(message, BAD_DATA) from None
    table(["what", "value"], rows)
    if peers:
        terminal.print_text()
        headers = ["peer", "last result", "last success", "problem"]
        if not any(peer[-1] for peer in peers):  # usually there is no problem, and no column
            headers, peers = headers[:-1], [peer[:-1] for peer in peers]
        table(headers, peers)
    for headers, cells in (
        (["authority", "state", "last beat"], authorities),
        (["worker", "pid", "state", "reason", "in flight", "restarts"], workers),
        (["sink", "kind", "lag", "records", "failures", "dropped", "state"], sinks),
        (["expires", "date", "when", "status"], expiries),
    ):
        if cells:
            terminal.print_text()
            table(headers, cells)
    if warnings:
        terminal.print_text("", *warnings)


def _expiry_row(entry: Mapping[str, Any]) -> tuple[object, ...]:
    when = expiry.format_left(entry["left_ms"])
    return entry["name"], _format_time(entry["not_after"]), when, entry["status"]


def _warnings(value: Mapping[str, Any]) -> Iterator[str]:
    for problem in value.get("problems") or ():
        yield f"warning: {problem}"
    if (value.get("audit") or {}).get("low_space_logs"):
        yield "warning: the disk space of the audit log is low; see: epochgate explain EG708"
    forecast = audit_space.read_forecast(value.get("audit") or {})
    if forecast is not None and forecast.closes_soon:
        yield f"warning: {forecast.text}"
        yield "  to do:  epochgate explain EpochgateAuditBudgetRunningOut"
    for entry in value.get("expiries") or ():
        if entry["status"] != "ok":
            verb = "expired" if entry["status"] == "expired" else "expires"
            yield f"warning: {entry['name']} {verb} {expiry.format_left(entry['left_ms'])}"
            yield f"  effect: {entry['effect']}"
            yield f"  to do:  {entry['advice']}"


def fetch_state(url: str) -> dict[str, Any]:
    """Return the state that a status port reports.

    Raises:
        CliError: the server can't be reached, or it is no status port.
    """
    check_url(url)
    where = f"{url.rstrip('/')}/v1/state"
    try:
        with open_url(where, TIMEOUT_S) as reply:
            value = json.loads(STATE.read_stream(reply, where))
    except bounded_read.TooLargeError as error:
        raise CliError(f"{where}: the answer {error.strerror}", BAD_DATA) from None
    except urllib.error.HTTPError as error:
        error.close()
        raise CliError(f"{where}: status {error.code}; is it a status port?", BAD_DATA) from None
    except (ValueError, RecursionError):
        raise CliError(f"{where}: sent no JSON; is it a status port?", BAD_DATA) from None
    except OSError as error:
        reason = getattr(error, "reason", error)
        hint = "start it with `epochgate up` or `epochgate run`, or give its listen.status as --url"
        raise CliError(f"{where}: {reason}; {hint}", UNAVAILABLE) from None
    except http.client.HTTPException as error:
        answer = str(error).strip()
        raise CliError(f"{where}: {answer!r} is no HTTP; is it a status port?", BAD_DATA) from None
    if not isinstance(value, dict):
        raise CliError(f"{where}: sent no state; is it a status port?", BAD_DATA)
    return value


def _sidecar_rows(value: Mapping[str, Any]) -> Iterator[tuple[str, object]]:
    yield "state", f"{value['state']} (mirror)" if value.get("mirror") else value["state"]
    yield from _reason_rows(value)
    yield from ((f"authz {name}", where) for name, where in (value.get("authz") or {}).items())
    lease = value.get("lease") or {}
    yield "lease left", f"{lease['left_ms']} ms" if lease else None
    yield "lease from peers", " ".join(lease["peers"]) if lease else None
    if (clock := value.get("clock")) and clock["offset_ms"] is not None:
        yield "clock", _describe_clock(clock)
    yield from ((name, value[name]) for name in ("domain", "instance") if value.get(name))
    yield from _epoch_rows(value.get("epoch") or {}, value.get("policy") or {})
    yield "trust", f"version {value['trust_version']}" if value.get("trust_version") else None
    for name in ("policy", "routes", "profile"):
        bundle = value.get(name) or {}
        digest = f" ({bundle['sha256']})" if bundle.get("sha256") else ""
        yield name, f"{bundle['name']}{digest}" if bundle else None
    yield from _validation_rows(value.get("validations") or ())
    for hold in value.get("holds") or ():
        yield "hold", f"{hold['kind']} {hold['reason']} {hold['evidence']}".strip()
    for halt in value.get("halts") or ():
        yield "halt", _describe_halt(halt)
    yield from _runtime_rows(value.get("runtime") or {})
    for name, number in (value.get("audit") or {}).items():
        if name not in audit_space.FIELDS:
            yield f"audit {name}", number
    if (forecast := audit_space.read_forecast(value.get("audit") or {})) is not None:
        yield "audit space", forecast.text
    yield from guarantee_labels.rows(value.get("guarantee") or {}, guarantee_labels.PROMISES)


def _reason_rows(value: Mapping[str, Any]) -> Iterator[tuple[str, object]]:
    if (cause := BY_CODE.get(value.get("cause") or "")) and cause.code != value["reason"]:
        yield "cause", f"{cause.code} {cause.title}"
    if value.get("reason"):
        yield "reason", f"{value['reason']} {value.get('title') or ''}".strip()
    if value.get("causes"):
        yield "causes", " ".join(value["causes"])


def _validation_rows(validations: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, object]]:
    broken = [item for item in validations if not item["holds"]]
    if validations:
        yield "gate checks", f"{len(validations) - len(broken)} of {len(validations)} pass"
    for item in broken:
        yield f"gate check {item['number']}", f"{item['name']}: {' '.join(item['reasons'])}"


def _epoch_rows(
    epoch: Mapping[str, Any], policy: Mapping[str, Any]
) -> Iterator[tuple[str, object]]:
    yield "epoch", f"{epoch['seq']} ({epoch['sha256']})" if epoch else None
    if epoch:
        yield "epoch ends", _format_time(epoch["not_after"])
    if "observe" in (epoch.get("enforcement"), policy.get("mode")):
        yield "policy is", "only observed: requests that it denies are forwarded"
    if policy.get("rollout"):
        yield "rollout", _VARIANTS[policy["rollout"]]
    if epoch.get("tenants"):
        yield "tenants", ", ".join(epoch["tenants"])


def _describe_halt(halt: Mapping[str, Any]) -> str:
    scope = ":".join(part for part in (halt["scope"], halt["value"]) if part)
    return f"{halt['id']} {scope} (stops {_STOPS[halt['stops']]}): {halt['reason']}"


def _runtime_rows(value: Mapping[str, Any]) -> Iterator[tuple[str, object]]:
    if value:
        yield "measured", _format_time(value["measured_at"])
        yield "code", value.get("code_sha256")
        yield "configuration", value.get("config_sha256")
        yield from ((f"file {name}", sha256) for name, sha256 in value.get("models", {}).items())
        yield from ((f"no digest of {name}", why) for name, why in value["problems"].items())
    progress = value.get("progress")
    if progress:
        yield (
            f"reading {progress['name']}",
            f"{progress['done_bytes']} of {progress['total_bytes']} bytes",
        )


def _flat_rows(value: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, object]]:
    # An authority reports numbers, a few of them nested.
    for name, item in value.items():
        if isinstance(item, Mapping):
            yield from _flat_rows(item, f"{prefix}{name} ")
        elif isinstance(item, list):
            yield f"{prefix}{name}", len(item)
        elif name.endswith("_at"):
            yield f"{prefix}{name}", _format_time(item)
        else:
            yield f"{prefix}{name}", item


def _peer_rows(peers: Mapping[str, Any]) -> Iterator[tuple[object, ...]]:
    for peer, status in peers.items():
        yield (
            peer,
            status.get("result"),
            _format_time(status.get("last_success")),
            status.get("problem"),
        )


def _describe_clock(clock: Mapping[str, Any]) -> str:
    side = "behind" if clock["offset_ms"] < 0 else "ahead of"
    return (
        f"{'wrong' if clock['wrong'] else 'ok'}, {abs(clock['offset_ms'])} ms {side} the authority"
    )


def _authority_rows(authorities: Mapping[str, Any]) -> Iterator[tuple[object, ...]]:
    for name, authority in authorities.items():
        yield name, authority["state"], _format_time(authority["last_beat"])


def _worker_row(worker: Mapping[str, Any]) -> tuple[object, ...]:
    state = worker.get("state") if worker["up"] else "silent"
    return (
        worker["worker"],
        worker["pid"],
        state,
        worker.get("reason"),
        worker.get("in_flight"),
        worker["restarts"],
    )


def _sink_row(name: str, sink: Mapping[str, Any]) -> tuple[object, ...]:
    state = sink["why"] or "sending"
    return (
        name,
        sink["kind"],
        f"{sink['lag_ms']} ms",
        sink["records"],
        sink["failures"],
        sink["dropped"],
        f"holds the gate: {state}" if sink["behind"] else state,
    )


def _format_time(wall_ms: int | None) -> str | None:
    return expiry.format_date(wall_ms) if wall_ms else None
