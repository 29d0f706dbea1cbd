"""`epochgate up`: run a complete gate in front of a service on this machine."""

import contextlib
import ipaddress
from pathlib import Path

import click

from sidecar import terminal
from sidecar.cli.context import folder as context_folder
from sidecar.cli.context.folder import Settings
from sidecar.cli.options import option_values
from sidecar.cli.options.peer_options import load_trust
from sidecar.cli.output.next_command import CONTEXT_OPTION
from sidecar.cli.up import other_port, policy_choice, report, route_models, service_watch
from sidecar.cli.up.gate import Gate
from sidecar.core import canonical
from sidecar.core.rules import routes
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_gate import (
    audit_pruning,
    children,
    gate_files,
    recognition,
    record,
    web_console,
)
from sidecar.deployment.local_gate.record import Record
from sidecar.deployment.scaffold import keys
from sidecar.deployment.scaffold.models import servers
from sidecar.deployment.scaffold.models.model_list import ModelList
from sidecar.deployment.scaffold.models.servers import NO_ANSWER
from sidecar.deployment.scaffold.policies import READY_MADE, ROUTES_FILE
from sidecar.policy.manifests import loader
from sidecar.runtime.config import units
from sidecar.runtime.config.sections import Address
from sidecar.terminal import UNAVAILABLE, USAGE, CliError

SETTINGS = Settings(gate_files.AUTHORITY_FILE, gate_files.SIDECAR_FILE, keys.FOLDER)
_NOT_ASKED = ModelList(remark="the command asks for them only over HTTP", may_change=False)

EXAMPLES = """\b
Examples:
  epochgate up 8000                       # recognise the service and pick a policy
  epochgate up 8000 --policy http         # permit all requests while the gate is open
  epochgate up 8000 --policy policy.yaml --listen 9000
  epochgate up                            # start the same sidecar again
"""


@click.command(epilog=EXAMPLES)
@click.argument("service", metavar="[PORT]", required=False, type=option_values.address)
@click.option(
    "--policy",
    metavar="NAME|FILE",
    show_default="the one that fits the service",
    shell_complete=option_values.complete_policy,
    help=f"Policy file, or a ready-made policy: {', '.join(READY_MADE)}.",
)
@click.option(
    "--listen",
    metavar="[HOST:]PORT",
    type=option_values.address,
    show_default="127.0.0.1:17001, or the next free port",
    help="Address on which the sidecar accepts the requests of clients.",
)
@click.option(
    "--peer",
    "peers",
    multiple=True,
    metavar="URL",
    show_default="three embedded servers",
    help="URL of your own Redis or Valkey server. Can be repeated.",
)
@click.option(
    "--console/--no-console",
    "has_console",
    default=None,
    show_default="--console",
    help="Also serve the web console, on port 17020 or on a free port.",
)
def up(
    service: Address | None,
    policy: str | None,
    listen: Address | None,
    peers: tuple[str, ...],
    *,
    has_console: bool | None,
) -> None:
    """Put a sidecar in front of the service that listens on PORT of this machine, for HTTP or gRPC.

    The command runs three Redis peers, an authority, a sidecar and the web console until you press
    Ctrl-C. It keeps keys, halts, the audit log and your options in the folder .epochgate, and
    continues with them at the next start. In and below the current folder, other commands find this
    sidecar by themselves. The command asks the service for its models and keeps them in the route
    table, so that a halt stops a model under each of its names.

    All keys are in one folder, so use this command for trials and development. It deletes its
    oldest audit records before the log reaches 8 GiB. For production, use `epochgate init`.

    If one of the processes ends, the command starts it again. Exit status 69: the sidecar could not
    start, or a process that it needs keeps failing.
    """
    folder = _find_folder()
    last = record.load(folder)
    urls = option_values.peer_urls(peers) or last.peers
    server = None if urls else _embedded_server()
    address, found, has_listened = _find_service(
        service, last, has_policy=bool(policy or last.policy)
    )
    if listen is not None and listen.port == address.port:
        raise CliError(f"--listen: port {listen.port} is the service's; choose another", USAGE)
    chosen = policy_choice.choose(folder, last, policy, found)
    context_folder.create(folder, SETTINGS)
    with gate_files.locked(folder):
        gate_files.create_keys(folder, len(urls) or gate_files.EMBEDDED_PEERS)
        trust = load_trust(folder / keys.TRUST_FILE)
        gate_files.configure(folder, trust, urls, listen)
        if note := audit_pruning.enable_for_earlier_gate(folder, trust.domain):
            terminal.print_text(f"note: {note}", err=True)
        is_recognised = policy is None and (last.is_recognised if last.policy else bool(found))
        # With --policy, this policy also replaces one that the user has issued in the meantime.
        signed = ("", last.signed[1]) if policy and last.signed else last.signed
        now = Record(str(address), chosen, is_recognised, urls, signed, last.in_force)
        now.has_console = last.has_console if has_console is None else has_console
        policy_choice.write_files(folder, last, now, found)
        now.save(folder)
        with contextlib.suppress(KeyboardInterrupt):
            _run(folder, now, server, found, has_listened=has_listened)
    terminal.print_text("", f"The gate has ended. Its keys and state are kept in {folder}.")


def _run(
    folder: Path, now: Record, server: Path | None, found: str | None, *, has_listened: bool
) -> None:
    policy_file = context_folder.shorten(policy_choice.policy_file(folder, now.policy))
    files = loader.load(policy_file, loader.POLICY)[1], loader.load_routes(folder / ROUTES_FILE)
    upstream = units.address(now.service)
    reader, models = servers.reader_for(upstream, files[0]), NO_ANSWER
    grpc = recognition.grpc_server(upstream) if has_listened else None
    if reader is not None:
        models = _NOT_ASKED if grpc else service_watch.read_models(reader, found, now.policy)
        route_models.update_file(folder, now, models, reader.declared)
    if note := policy_choice.note_on_earlier_copy(folder, now, files[0]):
        terminal.print_text(f"note: {note}", err=True)
    embedded = "" if server is None else "the peers, "
    terminal.print_text(f"Starting {embedded}an authority and a sidecar ...", err=True)
    with children.supervised(folder / "logs") as started:
        gate = Gate(folder, now, started)
        if server is not None:
            gate.start_peers(server)
        current = gate.start(files, loader.load_routes(folder / ROUTES_FILE))
        source = policy_file if current.plan.policy == files[0] else None
        summary = None
        if reader is not None:
            summary = route_models.describe(gate.signed_routes, now, models, reader.declared)
        service = report.Service(
            _describe_service(gate.signed_routes, now.service, found, is_grpc=bool(grpc)),
            summary,
            route_models.first_name(gate.signed_routes, now.service),
            other_port.describe(gate.signed_routes, upstream, found, folder, is_grpc=bool(grpc)),
            grpc,
        )
        # The console starts last, so that it does not delay the gate.
        console_url = web_console.start(folder, started, upstream) if now.has_console else None
        report.print_summary(
            gate.url,
            service,
            current,
            source,
            folder,
            status_url=gate.status_url,
            console_url=console_url,
        )
        watch = service_watch.ServiceWatch(folder, now, gate, None if grpc else reader, models)
        watch.start(found, has_listened=has_listened)
        gate.watch(watch.on_state)


def _describe_service(
    signed_routes: bytes, address: str, found: str | None, *, is_grpc: bool
) -> str:
    table = canonical.load(signed_routes, routes.RouteTableBody, routes.MAX_BYTES)
    upstreams = [str(Address(one.host, one.port)) for one in table.upstreams.values()]
    if address not in upstreams:
        return f"{', '.join(upstreams)}, as the signed route table says (not {address})"
    shown = f"{address} (gRPC)" if is_grpc else f"http://{address}"
    return shown + (f", recognised as {READY_MADE[found].service}" if found else "")


def _find_folder() -> Path:
    named = click.get_current_context().meta.get(CONTEXT_OPTION)
    found = context_folder.locate(named, may_derive=False)
    folder = context_folder.shorten(found or Path(context_folder.NAME))
    context_folder.require_private(folder)
    if (folder / context_folder.FILE).exists():
        terminal.print_text(f"context: {folder.resolve()}", err=True)
        if context_folder.read(folder).settings.authority != SETTINGS.authority:
            raise CliError(
                f"up: {folder} belongs to a deployment that `epochgate up` did not create; run the "
                "command in another folder, or add --context ANOTHER_FOLDER",
                USAGE,
            )
    return folder


def _embedded_server() -> Path:
    try:
        return processes.valkey_server()
    except CliError as error:
        raise CliError(f"up: no --peer URL is given, and {error.message}", UNAVAILABLE) from None


def _find_service(
    given: Address | None, last: Record, *, has_policy: bool
) -> tuple[Address, str | None, bool]:
    """Return the address of the service, the policy that fits it, and whether it listens."""
    if given is None and not last.service:
        raise click.UsageError("give the port of your service, as in: epochgate up 8000")
    given = given or units.address(last.service)
    candidates = [Address(host, given.port) for host in _loopback_hosts(given.host)]
    for address in candidates:
        if processes.listens(address.port, address.host):
            return address, recognition.recognise(address), True
    problem = f"nothing listens on {candidates[0]}"
    if not has_policy:
        advice = "start your service first, or add --policy to start the gate without it"
        raise CliError(f"up: {problem}; {advice}", UNAVAILABLE)
    terminal.print_text(f"warning: {problem}; clients get status 502 until it starts", err=True)
    return candidates[0], None, False


def _loopback_hosts(host: str) -> tuple[str, ...]:
    with contextlib.suppress(ValueError):
        parsed = ipaddress.ip_address(host)
        if parsed.is_unspecified or host == processes.HOST:
            return processes.HOST, "::1"  # some servers for `localhost` listen only on IPv6
        if parsed.is_loopback:
            return (host,)
    raise click.UsageError(
        f"{host} is not a loopback address; run the command on the machine of the service"
    )
