"""`epochgate intercept`: redirect the ports of the service to the sidecar with nftables rules."""

import os
import platform
import shutil
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from sidecar import terminal
from sidecar.cli.options.common_options import EXISTING_FILE, Word, output_option
from sidecar.kubernetes.intercept import nftables, pod_rules
from sidecar.runtime.config.field import LOOPBACK
from sidecar.runtime.config.problem import ConfigError, Problem
from sidecar.runtime.config.read import read_sidecar
from sidecar.runtime.config.sections import Address, SidecarConfig
from sidecar.runtime.host import pod_network
from sidecar.terminal import FAILURE, PERMISSION, UNAVAILABLE, CliError, print_json, table

TIMEOUT_S = 30
_PLACES = "/usr/sbin:/sbin:/usr/bin:/bin"  # the PATH of a user often lacks sbin

EXAMPLES = """\b
Examples:
  epochgate intercept print --config sidecar.yaml | sudo nft -f -
  sudo epochgate intercept install --config sidecar.yaml
  sudo epochgate intercept check --config sidecar.yaml -o json
  sudo epochgate intercept remove
"""

Command = Callable[..., Any]
_CONFIG = click.option(
    "--config",
    "config",
    required=True,
    type=EXISTING_FILE,
    help="Configuration file of the sidecar, which contains listen.inbound, listen.transparent and "
    "intercept.",
)
_LOOPBACK = click.option(
    "--loopback",
    type=Word(LOOPBACK),
    show_default="intercept.loopback",
    help="Who may connect to the service directly on loopback. `strict` permits only processes "
    "of the sidecar's Linux user. `standard` permits all processes in the pod.",
)


@click.group(epilog=EXAMPLES)
def intercept() -> None:
    """Send connections for the service through the sidecar, and block direct connections.

    The commands manage one nftables table in the network namespace in which you run them. If
    listen.transparent is set, connections from outside to intercept.ports are redirected to
    listen.inbound. If listen.transparent is not set, these connections are refused. On loopback,
    only the user of the sidecar can connect to intercept.ports, unless intercept.loopback is
    `standard`. The rules apply to IPv4 and IPv6. In a pod that `epochgate inject` or the injector
    has changed, the rules redirect all ports instead.

    Exit status 1: the installed rules differ from the configuration. 69: nft is not installed. 77:
    CAP_NET_ADMIN is missing. 78: the configuration is wrong.
    """


@intercept.command(
    "print", epilog="\b\nExample:\n  epochgate intercept print --config sidecar.yaml"
)
@_CONFIG
@_LOOPBACK
def print_(config: Path, loopback: str | None) -> None:
    """Print the rules as input for `nft -f -`, without installing them."""
    terminal.print_document(nftables.format_script(_wanted_rules(config, loopback)))


@intercept.command(epilog="\b\nExample:\n  sudo epochgate intercept install --config sidecar.yaml")
@_CONFIG
@_LOOPBACK
def install(config: Path, loopback: str | None) -> None:
    """Install the rules, and replace rules installed earlier.

    The command changes all rules in one transaction.
    """
    lines = _wanted_rules(config, loopback)
    _run_nft("-f", "-", script=nftables.format_script(lines))
    differences = [
        finding
        for finding in nftables.compare_rules(lines, _read_rules()[0])
        if not finding.is_same
    ]
    if differences:
        names = ", ".join(f"{finding.place} {finding.name}".strip() for finding in differences)
        raise CliError(
            f"intercept: nft has other rules than it was given: {names}; see: epochgate intercept "
            "check"
        )
    ports = next(line.text for line in lines if line.name == "elements")
    redirected = any(line.name == "redirect" for line in lines)
    how = (
        "redirected to the sidecar"
        if redirected
        else "refused from outside (listen.transparent is off)"
    )
    terminal.print_text(f"ok: {ports.removeprefix('elements = ')}: {how}")


@intercept.command(epilog="\b\nExample:\n  sudo epochgate intercept check --config sidecar.yaml")
@_CONFIG
@_LOOPBACK
@output_option
def check(config: Path, loopback: str | None, output: str) -> None:
    """Compare the installed rules with the configuration.

    Exit status 1: the installed rules differ from the configuration.
    """
    findings = nftables.compare_rules(_wanted_rules(config, loopback), _read_rules()[0])
    differences = [finding for finding in findings if not finding.is_same]
    if output == "json":
        print_json(
            {"ok": not differences, "rules": [_finding_json(finding) for finding in findings]}
        )
    else:
        table(["where", "rule", "wanted", "found", "would pass"], [_row(f) for f in findings])
    if differences:
        count = f"{len(differences)} of {len(findings)} lines differ"
        raise CliError(f"intercept: {count}; to fix it: epochgate intercept install", FAILURE)


@intercept.command(epilog="\b\nExample:\n  sudo epochgate intercept show -o json")
@output_option
def show(output: str) -> None:
    """Show the installed rules, and the number of packets that each rule has blocked."""
    lines, packets = _read_rules()
    names = ("where", "rule", "packets", "text")
    rows = [(x.place, x.name, packets.get((x.place, x.name)), x.text) for x in lines]
    if output == "json":
        rules = [dict(zip(names, row, strict=True)) for row in rows]
        print_json({"installed": bool(lines), "rules": rules})
    elif lines:
        table(names, rows)
    else:
        terminal.print_text("nothing is installed")


@intercept.command(epilog="\b\nExample:\n  sudo epochgate intercept remove")
def remove() -> None:
    """Remove the installed rules. Clients can then connect to the service directly."""
    if _is_installed():
        _run_nft("delete", "table", *nftables.TABLE.split())
        terminal.print_text("ok: removed")
    else:
        terminal.print_text("ok: nothing was installed")


def _wanted_rules(path: Path, loopback: str | None) -> tuple[nftables.Line, ...]:
    config = read_sidecar(path, os.environ, files=False).config
    if pod_network.MODE in os.environ:
        try:
            return _pod_rules(config)
        except ValueError as error:
            raise ConfigError([Problem("", str(error))]) from None
    chosen = config.intercept
    if not nftables.subtract_ranges(chosen.ports, chosen.exclude):
        message = "names no port; list the ports of the service, such as [8000]"
        raise ConfigError([Problem("spec.intercept.ports", message, str(path))])
    inbound = config.proxy.inbound
    if config.proxy.transparent and isinstance(inbound, Address) and not inbound.port:
        message = "has no fixed port, so nothing can be redirected to it; specify a port"
        raise ConfigError([Problem("spec.listen.inbound", message, str(path))])
    if loopback is not None:
        config = replace(config, intercept=replace(chosen, loopback=loopback))
    return nftables.make_rules(config)


def _pod_rules(config: SidecarConfig) -> tuple[nftables.Line, ...]:
    inbound = config.proxy.inbound
    pod = pod_network.read(os.environ)
    if pod is None or pod.mode != "redirect":
        raise ValueError(f"{pod_network.MODE}: only the mode redirect has rules")
    if not (config.proxy.transparent and isinstance(inbound, Address) and inbound.port):
        needs = "listen.transparent and a port in listen.inbound"
        raise ValueError(f"{pod_network.MODE}: the mode redirect needs {needs}")
    return pod_rules.make_rules(pod, inbound.port, config.intercept.uid)


def _read_rules() -> tuple[tuple[nftables.Line, ...], dict[tuple[str, str], int]]:
    if not _is_installed():
        return (), {}
    return nftables.parse_listing(_run_nft("list", "table", *nftables.TABLE.split()))


def _is_installed() -> bool:
    return f"table {nftables.TABLE}" in _run_nft("list", "tables").splitlines()


def _finding_json(finding: nftables.RuleComparison) -> dict[str, object]:
    return {
        "where": finding.place,
        "rule": finding.name,
        "ok": finding.is_same,
        "wanted": finding.wanted,
        "found": finding.found,
        "would_pass": None if finding.is_same else finding.passes_without,
    }


def _row(finding: nftables.RuleComparison) -> Sequence[object]:
    installed = "the same" if finding.is_same else finding.found or "missing"
    would_pass = None if finding.is_same else finding.passes_without
    return finding.place, finding.name, finding.wanted, installed, would_pass


def _run_nft(*arguments: str, script: str | None = None) -> str:
    """Run nft, and return what it printed.

    Raises:
        CliError: nft is not installed, lacks permission, or reported an error.
    """
    if platform.system() != "Linux":
        raise CliError(
            "intercept: nftables exists only on Linux; on this system, let the service listen on "
            "127.0.0.1 and give clients the address of the sidecar",
            UNAVAILABLE,
        )
    path = shutil.which("nft") or shutil.which("nft", path=_PLACES)
    if path is None:
        raise CliError("nft: not found; install the package nftables", UNAVAILABLE)
    try:
        done = subprocess.run(  # noqa: S603 (fixed words, no shell)
            [path, *arguments],
            input=script,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
            env={"LC_ALL": "C", "PATH": _PLACES},
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CliError(f"nft: {path}: {error}; does it run on its own?", UNAVAILABLE) from None
    if done.returncode == 0:
        return done.stdout
    message = next(
        (line.strip() for line in done.stderr.splitlines() if line.strip()), "no message"
    )
    if "not permitted" in done.stderr:
        hint = "run the command as root or with CAP_NET_ADMIN, in the network namespace of the pod"
        raise CliError(f"nft: not permitted to change or read the rules; {hint}", PERMISSION)
    raise CliError(f"nft: {message}; does this kernel have nf_tables?", FAILURE)
