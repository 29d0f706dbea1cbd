"""`epochgate check`: run the checks of a deployment, and print what to do about each problem.

To add a check, write a function that takes a `Deployment` and yields findings, and add it to
`CHECKS`. A check of manifests and clusters takes an `Inventory`, and is in `INVENTORY_CHECKS`.
"""

import functools
import itertools
import os
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Generic, TypeVar
from urllib.parse import SplitResult

import click
from click.core import ParameterSource

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.cli.check import (
    account_checks,
    cluster,
    digest_keys,
    file_checks,
    fleet_checks,
    governance_checks,
    peer_checks,
    service_checks,
)
from sidecar.cli.check.deployment import Deployment, Files, look_at
from sidecar.cli.options.common_options import DURATION, FILE, text_output_option
from sidecar.cli.options.peer_options import PeerOptions, PeerTarget, load_trust, peer_options
from sidecar.core.instant import boot_after, ms_until
from sidecar.deployment import denial_probe, manifest_files
from sidecar.deployment.finding import Finding
from sidecar.deployment.inventory import Inventory, check_sources
from sidecar.deployment.proxy_checks import configurations
from sidecar.kubernetes.checks import admission_checks, workload_checks
from sidecar.runtime.config import read
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.host import clock

T = TypeVar("T")

RETRY_S = 0.5


@dataclass(frozen=True, slots=True)
class Check(Generic[T]):
    """The function of a check, and its description in `--help`."""

    run: Callable[[T], Iterable[Finding]]
    about: str


# Causes come before their effects, so that the first failure is the one to repair first.
CHECKS: Mapping[str, Check[Deployment]] = {
    "peers": Check(
        peer_checks.peers,
        "Each peer answers, has a supported version, is a server of its own, and keeps its keys.",
    ),
    "quorum": Check(
        peer_checks.quorum, "Enough peers answer and receive beats, and one more of them may fail."
    ),
    "regions": Check(
        peer_checks.regions,
        "If there are several regions, each was read and has the halts and epochs of the others.",
    ),
    "data": Check(
        peer_checks.data,
        "The peers have not lost an epoch or a halt that sidecars or authorities know.",
    ),
    "limits": Check(
        account_checks.limits,
        "The peers have room for the fleet, and for beats and halts whatever pods write.",
    ),
    "accounts": Check(
        account_checks.accounts,
        "Each sidecar uses the account of its service, and no shared account is left.",
    ),
    "config": Check(
        file_checks.configuration,
        "The configurations fit the trust document in force, so the processes can restart.",
    ),
    "keys": Check(
        file_checks.keys,
        "Each role has enough valid keys, and the authority's key files have their roles.",
    ),
    "expiry": Check(
        file_checks.expiry, "No epoch, trust document, key or certificate has expired or will soon."
    ),
    "epoch": Check(
        fleet_checks.epoch,
        "The peers have a valid epoch with its policy and its route table, and no halt is in "
        "force.",
    ),
    "entries": Check(
        fleet_checks.entries,
        "The peers have the files of each service with an entry, and each sidecar can read "
        "entries.",
    ),
    "halts": Check(
        fleet_checks.halts, "Each halt of a service or an instance stops a sidecar that reports."
    ),
    "authorities": Check(
        fleet_checks.authorities, "Enough authorities sign beats, and one of them may fail."
    ),
    "governance": Check(
        governance_checks.governance_logs,
        "The peers have a complete copy of each governance log, and only one history of it.",
    ),
    "growth": Check(
        fleet_checks.growth,
        "What grows with time on peers and authorities has used less than half of its limit.",
    ),
    "clocks": Check(
        fleet_checks.clocks,
        "The clocks of authorities, sidecars and this machine differ by no more than `skew`.",
    ),
    "disk": Check(
        file_checks.disk,
        "The sidecar can continue its audit log, and sidecar and authority have room.",
    ),
    "sidecars": Check(
        fleet_checks.sidecars, "Each sidecar that reports forwards requests under the newest epoch."
    ),
    "subjects": Check(
        digest_keys.subjects,
        "If a policy records callers or tenants, all sidecars hash them with one shared key.",
    ),
    "service": Check(
        service_checks.service, "The services in the signed route table accept connections."
    ),
    "bypass": Check(
        service_checks.ways_around,
        "The policy is enforced, and other machines reach the service only through its sidecar.",
    ),
}
INVENTORY_CHECKS: Mapping[str, Check[Inventory]] = {
    "objects": Check(check_sources, "All manifests and objects can be read."),
    "admission": Check(
        admission_checks.admission,
        "The admission policies and the injector are installed as the chart wrote them.",
    ),
    "namespaces": Check(
        admission_checks.namespaces,
        "Each gated namespace has the right label and the credentials of the sidecar.",
    ),
    "workloads": Check(
        workload_checks.workloads,
        "No inference pod passes without a sidecar, and Kubernetes refuses no gated pod.",
    ),
    "proxies": Check(
        configurations.proxies, "Proxies that ask the sidecar forward nothing without its permit."
    ),
}
URL_CHECKS: Mapping[str, Check[SplitResult]] = {
    "denials": Check(
        denial_probe.denials,
        "The gate denies and records requests that no policy permits, also with forged headers.",
    ),
}
_NAMES = [*CHECKS, *INVENTORY_CHECKS, *URL_CHECKS]
_FLEET_WIDE = frozenset(
    ("data", "epoch", "entries", "halts", "authorities", "governance", "clocks", "sidecars")
)
_WIDTH = max(map(len, _NAMES))
_MANIFESTS = click.Path(path_type=Path, exists=True, allow_dash=True)
Findings = list[tuple[str, Finding]]


def _describe(checks: Mapping[str, Check[T]]) -> str:
    return "\n".join(f"  {name:<{_WIDTH}}  {check.about}" for name, check in checks.items())


EXAMPLES = f"""\b
Checks:
{_describe(CHECKS)}

\b
Checks with --cluster or --manifests:
{_describe(INVENTORY_CHECKS)}

\b
Check with --url:
{_describe(URL_CHECKS)}

\b
In Kubernetes:
  epochgate check --cluster
  epochgate check --manifests k8s/ --namespace models --assume-labelled
  helm template chat ./chart | epochgate check --manifests - --cluster -n models

\b
Examples:
  epochgate check                          # in a folder of `up` or `init`
  epochgate check --config authority.yaml --wait 30s
  epochgate check --url https://chat.example.com/v1/chat/completions
  epochgate check --config sidecar.yaml --only disk --only bypass -o json
"""


@dataclass(frozen=True, slots=True)
class _Places:
    """The values of the options that name manifests and clusters."""

    manifests: tuple[Path, ...]
    has_cluster: bool
    namespace: str
    assume_labelled: bool

    def read(self) -> Inventory:
        inventory = manifest_files.read(self.manifests, self.namespace)
        inventory.assume_labelled = self.assume_labelled
        if self.has_cluster:
            terminal.show_progress("reading the cluster ...")
            cluster.read_into(inventory)
        return inventory


def _place_options(command: Callable[..., None]) -> Callable[..., None]:
    @click.option(
        "--cluster",
        "has_cluster",
        is_flag=True,
        help="Check the workloads and proxies of a Kubernetes cluster.",
    )
    @click.option(
        "--manifests",
        multiple=True,
        type=_MANIFESTS,
        metavar="PATH",
        help="Check the Kubernetes manifests and proxy configurations in a file or "
        "folder; `-` is standard input. Can be repeated.",
    )
    @click.option(
        "--namespace",
        "-n",
        default="",
        metavar="NAME",
        help="Namespace of the objects in --manifests that name none.",
    )
    @click.option(
        "--assume-labelled",
        is_flag=True,
        help="Assume that namespaces which --manifests do not define have the label "
        "epochgate.io/gate=required.",
    )
    @functools.wraps(command)
    def collected(
        *,
        manifests: tuple[Path, ...],
        has_cluster: bool,
        namespace: str,
        assume_labelled: bool,
        **rest: object,
    ) -> None:
        if (namespace or assume_labelled) and not manifests:
            raise click.UsageError("--namespace and --assume-labelled need --manifests")
        command(places=_Places(manifests, has_cluster, namespace, assume_labelled), **rest)

    return collected


@click.command(epilog=EXAMPLES)
@peer_options
@click.option(
    "--sidecar",
    "sidecar_file",
    type=FILE,
    help="Configuration file of the sidecar on this machine. If you have no file of an "
    "authority, give this file with --config instead.",
)
@click.option(
    "--url",
    "urls",
    multiple=True,
    metavar="URL",
    help="Send requests that the gate must deny to this address of the service, as its "
    "clients use it. Can be repeated.",
)
@_place_options
@kubectl.kube_context_option
@click.option(
    "--only",
    multiple=True,
    metavar="CHECK",
    show_default="all checks",
    type=click.Choice(_NAMES, case_sensitive=False),
    help="Name of a check to run. Can be repeated.",
)
@click.option(
    "--wait",
    "wait_ms",
    default="0s",
    show_default=True,
    type=DURATION,
    help="Repeat the checks for at most this time, until none fails.",
)
@click.option(
    "--strict", is_flag=True, help="Also fail after a warning, and if a check cannot tell."
)
@text_output_option
def check(
    *,
    options: PeerOptions,
    sidecar_file: Path | None,
    urls: tuple[str, ...],
    places: _Places,
    only: tuple[str, ...],
    wait_ms: int,
    strict: bool,
    output: str,
) -> None:
    """Check whether a fleet works, and say what to do about each problem.

    The command reads the peers and the files on this machine. It needs no key and changes nothing.

    With --cluster or --manifests, it lists what would pass without a sidecar and what Kubernetes
    would refuse. With --url, it sends four requests without a body, and sees whether the gate has
    denied and recorded them. With these options, it reads the peers only if --config, --peer or
    --sidecar names them.

    Exit status 1: a check has failed.
    """
    has_places = bool(places.manifests) or places.has_cluster
    has_fleet = not (has_places or urls) or _names_fleet()
    targets = [denial_probe.parse_url(url) for url in urls]
    _check_selection(only, has_fleet=has_fleet, has_places=has_places, has_urls=bool(urls))
    if wait_ms and manifest_files.STANDARD_INPUT in places.manifests:
        raise click.UsageError("--wait cannot read standard input again; give --manifests a file")
    files = _read_files(options, sidecar_file) if has_fleet else None
    bad = ("failed", "warning", "unknown") if strict else ("failed",)
    deadline = boot_after(clock.now().boot, wait_ms)
    terminal.show_progress("reading the peers ..." if has_fleet else "")
    while True:
        findings = [] if files is None else _check_fleet(look_at(files), only)
        if has_places:
            # What cannot be read may contain anything, so this is reported with every check.
            findings += _run(INVENTORY_CHECKS, places.read(), only and (*only, "objects"))
        for target in targets:
            findings += _run(URL_CHECKS, target, only)
        problems = [name for name, finding in findings if finding.result in bad]
        if not problems or ms_until(deadline, clock.now().boot) <= 0:
            break
        terminal.show_progress(f"waiting for: {', '.join(dict.fromkeys(problems))} ...")
        time.sleep(RETRY_S)
    terminal.show_progress("")
    if output == "json":
        rows = [{"check": name, **asdict(finding)} for name, finding in findings]
        terminal.print_json({"ok": not problems, "findings": rows})
    else:
        _print_findings(findings)
    click.get_current_context().exit(terminal.FAILURE if problems else terminal.OK)


def _check_selection(
    only: Sequence[str], *, has_fleet: bool, has_places: bool, has_urls: bool
) -> None:
    for name in only:
        if name in INVENTORY_CHECKS and not has_places:
            raise click.UsageError(f"--only {name} needs --cluster or --manifests")
        if name in URL_CHECKS and not has_urls:
            raise click.UsageError(f"--only {name} needs --url")
        if name in CHECKS and not has_fleet:
            raise click.UsageError(f"--only {name} needs the peers; add --config authority.yaml")


def _names_fleet() -> bool:
    """Return whether the user has typed an option for the peers; a context does not count."""
    source = click.get_current_context().get_parameter_source
    names = ("config", "peers", "sidecar_file")
    return any(source(name) is ParameterSource.COMMANDLINE for name in names)


def _check_fleet(deployment: Deployment, only: Sequence[str]) -> Findings:
    """Run the checks. Those of the whole fleet are not `ok` while its regions may differ."""
    if not deployment.fleet.region_problems or (only and _FLEET_WIDE.isdisjoint(only)):
        return _run(CHECKS, deployment, only)
    return [
        (name, Finding("skipped", f"not known for each region: {finding.text}"))
        if name in _FLEET_WIDE and finding.result == "ok"
        else (name, finding)
        for name, finding in _run(CHECKS, deployment, only and (*only, "regions"))
    ]


def _run(checks: Mapping[str, Check[T]], subject: T, only: Sequence[str]) -> Findings:
    names = [name for name in checks if name in only or not only]
    return [(name, finding) for name in names for finding in checks[name].run(subject)]


def _read_files(options: PeerOptions, sidecar_file: Path | None) -> Files:
    file = options.config or (None if options.peers else sidecar_file)
    config = None if file is None else read.read_any(file, os.environ, files=False).config
    if isinstance(config, SidecarConfig):
        trust = load_trust(options.trust_file or config.trust_file)
        return Files(
            PeerTarget(trust, config.sync.peers), authority=None, sidecar=config, sidecar_file=file
        )
    if sidecar_file is None:
        return Files(options.resolve(), config)
    sidecar = read.read_sidecar(sidecar_file, os.environ, files=False).config
    return Files(options.resolve(), config, sidecar, sidecar_file)


def _print_findings(findings: Sequence[tuple[str, Finding]]) -> None:
    for (name, advice), group in itertools.groupby(findings, lambda row: (row[0], row[1].advice)):
        for _, finding in group:
            terminal.print_result(finding.result, f"{name:<{_WIDTH}}  {finding.text}")
        if advice:
            terminal.print_result("", f"{'':<{_WIDTH}}  -> {advice}")
    counts = Counter(finding.result for _, finding in findings)
    warnings = f"{counts['warning']} warning{'' if counts['warning'] == 1 else 's'}"
    unknown = f", {counts['unknown']} unknown" if counts["unknown"] else ""
    failed = f"{counts['failed']} failed{unknown}"
    terminal.print_text("", f"{counts['ok']} ok, {warnings}, {failed}, {counts['skipped']} skipped")
