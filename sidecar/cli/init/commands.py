"""`epochgate init`: create the keys and files of a deployment, and print the next commands."""

import re
import shlex
import shutil
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TypeVar

import click

from sidecar import terminal
from sidecar.cli.cluster.release import NAMESPACE
from sidecar.cli.init import folder, helm, models
from sidecar.cli.options import option_values
from sidecar.cli.options.common_options import FOLDER
from sidecar.cli.output import questions
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.platforms import compose, kubernetes, local, systemd
from sidecar.deployment.platforms.plan import Plan, Platform
from sidecar.deployment.platforms.programs import IMAGE
from sidecar.deployment.scaffold import specs
from sidecar.deployment.scaffold.policies import READY_MADE
from sidecar.runtime.config import units
from sidecar.runtime.config.field import WHEN_FULL
from sidecar.runtime.config.sections import Address
from sidecar.terminal import USAGE, CliError

T = TypeVar("T")

PLATFORMS: Mapping[str, Callable[[Plan], Platform]] = {
    "local": local.platform,
    "systemd": systemd.platform,
    "compose": compose.platform,
    "kubernetes": kubernetes.platform,
    "helm": helm.platform,
}
_PORT_MAX = 65535
_PEERS_ADVISED = 3
_WHEN_FULL_QUESTION = (
    "When an audit log is full: close the gate, or prune its oldest records? (close, prune)"
)

EXAMPLES = """\b
Examples:
  epochgate init staging
  epochgate init hosts --service chat --policy vllm --platform systemd \\
    --peer redis://redis-1:6379 --peer redis://redis-2:6379 \\
    --peer redis://redis-3:6379
  epochgate init cluster --domain prod --service chat --service embed \\
    --platform kubernetes
  epochgate init prod-cluster --platform helm --namespace models \\
    --service chat --policy vllm
"""


@click.command(epilog=EXAMPLES)
@click.argument("target", metavar="FOLDER", type=FOLDER)
@click.option(
    "--domain",
    type=option_values.name,
    show_default="the name of FOLDER",
    help="Name of the fleet. Every signed object contains this name.",
)
@click.option(
    "--peer",
    "peers",
    multiple=True,
    metavar="URL",
    show_default="three new servers",
    help="URL of a Redis or Valkey server that you run. Repeat the option for each peer.",
)
@click.option(
    "--service",
    "services",
    multiple=True,
    metavar="NAME",
    show_default="model",
    help="Name of a service that gets a sidecar. Can be repeated.",
)
@click.option(
    "--policy",
    type=option_values.policy_name,
    metavar="NAME",
    show_default="openai",
    shell_complete=option_values.complete_policy_name,
    help=f"Ready-made policy to start from: {', '.join(READY_MADE)}.",
)
@click.option(
    "--port",
    type=click.IntRange(1, _PORT_MAX),
    metavar="PORT",
    show_default="the usual port of such a service",
    help="Port of 127.0.0.1 on which each service listens.",
)
@click.option(
    "--for",
    "platform",
    type=click.Choice(list(PLATFORMS), case_sensitive=False),
    default="local",
    show_default=True,
    help="How the processes run. With `local`, you start them in a shell. With `helm`, a "
    "chart adds the sidecar to all pods of a namespace. With `kubernetes`, you get "
    "manifests that contain the sidecar.",
)
@click.option(
    "--namespace",
    "namespaces",
    multiple=True,
    metavar="NAME",
    show_default="models",
    help="With --platform helm, a namespace whose pods get a sidecar. Can be repeated.",
)
@click.option(
    "--listen",
    type=option_values.address,
    metavar="[HOST:]PORT",
    show_default=f"{specs.INBOUND} if its ports are free",
    help="Address on which the sidecar accepts requests. Status ports and new peers use "
    "ports from PORT+10 to PORT+22.",
)
@click.option(
    "--region",
    type=option_values.name,
    default="default",
    show_default=True,
    help="Region of the sidecars. An epoch can be limited to regions.",
)
@click.option(
    "--image",
    default=IMAGE,
    show_default=True,
    type=option_values.image,
    help="Container image of Epochgate, for Compose, Kubernetes and Helm.",
)
@click.option(
    "--when-full",
    type=click.Choice(WHEN_FULL, case_sensitive=False),
    show_default=WHEN_FULL[0],
    help="What a sidecar does when its audit log has used up its budget and no sink has "
    "a copy: `close` keeps all records and denies requests, `prune` deletes the "
    "oldest records.",
)
@click.option("-y", "--yes", is_flag=True, help="Use the defaults instead of asking on a terminal.")
def init(  # noqa: PLR0913, one argument for each option
    *,
    target: Path,
    domain: str | None,
    peers: tuple[str, ...],
    services: tuple[str, ...],
    policy: str | None,
    port: int | None,
    platform: str,
    listen: Address | None,
    region: str,
    image: str,
    namespaces: tuple[str, ...],
    when_full: str | None,
    yes: bool,
) -> None:
    """Create the keys and all files of a fleet in FOLDER, and print the next commands.

    On a terminal, the command asks for the domain, the peers, the services and what happens when an
    audit log is full, unless options name them. It starts nothing. If --port names a single service
    that runs on this machine, the command asks it for its models. In and below FOLDER, other
    commands find the peers, the trust document and the keys by themselves.
    """

    def ask(question: str, default: str, convert: Callable[[str], T]) -> T:
        if yes or not questions.can_ask():
            return convert(default)
        return questions.ask(question, default, convert)

    _check_empty(target)
    suggested = option_values.nearest_name(target.resolve().name)
    domain = domain or ask("Domain (the name of the fleet)", suggested, option_values.name)
    urls = _peers(" ".join(peers)) or ask(
        "URLs of your Redis servers (Enter for three new ones)", "", _peers
    )
    names = (
        _services(",".join(services))
        if services
        else ask("Names of your services", "model", _services)
    )
    policy = policy or ask(f"Policy ({', '.join(READY_MADE)})", "openai", option_values.policy_name)
    usual_port = str(READY_MADE[policy].port)
    upstream = Address(
        specs.HOST, port or ask("Port of the service", usual_port, option_values.address).port
    )
    plan = Plan(
        target, domain, region, names, upstream, policy, urls, listen or specs.INBOUND, image
    )
    _check_plan(plan, platform)
    if platform == "helm":
        question = "Namespaces whose pods get a sidecar"
        chosen_names = _namespaces(",".join(namespaces)) or ask(question, "models", _namespaces)
        plan = replace(plan, namespaces=chosen_names)
    elif namespaces:
        raise CliError("--namespace: this option needs --for helm", USAGE)
    else:
        plan = _avoid_taken_ports(plan, may_move=listen is None)
    plan = replace(plan, when_full=when_full or ask(_WHEN_FULL_QUESTION, WHEN_FULL[0], _when_full))
    chosen = PLATFORMS[platform](plan)
    is_named = port is not None or str(upstream.port) != usual_port
    plan = models.find(plan, may_ask=is_named and chosen.runs_here and len(names) == 1)
    _write_completely(plan, chosen)
    _print_result(plan, chosen)


def _peers(text: str) -> tuple[str, ...]:
    urls = option_values.peer_urls([text])
    if any(url.username or url.db for url in map(units.peer_url, urls)):
        message = "leave out the user and the database; the command creates accounts for database 0"
        raise click.BadParameter(message, param_hint="--peer")
    return urls


def _services(text: str) -> tuple[str, ...]:
    if re.search(r"[:=]", text):
        message = "give only names; all services share one route table, whose port --port sets"
        raise click.BadParameter(message, param_hint="--service")
    try:
        return tuple(dict.fromkeys(map(option_values.name, text.replace(",", " ").split() or [""])))
    except click.BadParameter as error:
        raise click.BadParameter(error.message, param_hint="--service") from None


def _when_full(text: str) -> str:
    if (word := text.strip().lower()) not in WHEN_FULL:
        raise click.BadParameter(f"{text!r} is none of {', '.join(WHEN_FULL)}")
    return word


def _namespaces(text: str) -> tuple[str, ...]:
    names = tuple(dict.fromkeys(text.lower().replace(",", " ").split()))
    for name in names:
        if not re.fullmatch(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?", name):
            rule = "has at most 63 letters, digits and inner hyphens"
            raise click.BadParameter(
                f"a namespace {rule}, unlike {name!r}", param_hint="--namespace"
            )
        if name == NAMESPACE or name.startswith("kube-"):
            message = f"the pods in {name} must start without a sidecar; name that of your services"
            raise click.BadParameter(message, param_hint="--namespace")
    return names


def _check_empty(target: Path) -> None:
    if target.exists() and {path.name for path in target.iterdir()} - {".git", ".DS_Store"}:
        raise CliError(f"init: {target} is not empty; name a new or empty folder", USAGE)


def _check_plan(plan: Plan, platform: str) -> None:
    used = plan.ports
    if plan.upstream.port in used or used[-1] > _PORT_MAX:
        raise CliError(
            f"--listen: the sidecar needs port {used[0]} and ports {used[1]} to {used[-1]}, which "
            f"must exist and must not include the service's port; choose another port",
            USAGE,
        )
    for name in plan.services if platform == "kubernetes" else ():
        if not re.fullmatch(r"[a-z]([a-z0-9-]*[a-z0-9])?", name):
            rule = "must begin with a letter, and contain only letters, digits and inner hyphens"
            raise CliError(f"--service: in Kubernetes, the name {name!r} {rule}", USAGE)
    for name in plan.services if platform == "helm" else ():
        if not name[-1].isalnum():
            rule = "is the value of a label, so it must end with a letter or digit"
            raise CliError(f"--service: in Kubernetes, the name {name!r} {rule}", USAGE)
    if len(plan.peer_urls) < _PEERS_ADVISED:
        terminal.print_text(
            "warning: with fewer than three peers, the failure of one stops all traffic", err=True
        )


def _avoid_taken_ports(plan: Plan, *, may_move: bool) -> Plan:
    """Keep a gate that still runs, such as that of `epochgate up`, from answering for this one."""

    def taken(one: Plan) -> list[int]:
        return [port for port in one.ports if processes.bind_error(Address(specs.HOST, port))]

    if not (ports := taken(plan)):
        return plan
    problem = f"port {ports[0]} is not free on this machine"
    for offset in range(100, 1000, 100) if may_move else ():
        moved = replace(plan, listen=Address(specs.HOST, plan.listen.port + offset))
        if not taken(moved) and plan.upstream.port not in moved.ports:
            terminal.print_text(f"note: {problem}, so this sidecar uses {moved.listen}", err=True)
            return moved
    terminal.print_text(f"warning: {problem}; free it before you start the deployment", err=True)
    return plan


def _write_completely(plan: Plan, platform: Platform) -> None:
    """Write all files or none, so that the command can be repeated after an error."""
    plan.folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=plan.folder) as scratch:
        folder.write(replace(plan, folder=Path(scratch)), platform)
        for path in Path(scratch).iterdir():
            shutil.move(path, plan.folder)


def _print_result(plan: Plan, platform: Platform) -> None:
    commands = [f"cd {shlex.quote(str(plan.folder))}", *folder.next_commands(plan, platform)]
    terminal.print_text(
        f"Created the domain {plan.domain} in {plan.folder}:",
        "",
        *(f"  {line}" for line in folder.describe_files(plan, platform)),
        *([] if plan.models is None else ["", f"Models: {plan.models.describe()}"]),
        "",
        "Before production:",
        "",
        *(f"  - {step}" for step in folder.remaining_steps(plan, platform)),
        "",
        *folder.requirements(plan, platform),
        "Then run these commands. README.md in the folder explains them, and how to stop:",
        "",
        # Without the comments, which zsh would run as commands when they are pasted.
        *(f"  {line}" for line in commands if not line.startswith("#")),
    )
