"""`epochgate cluster`: install the chart, and give a namespace what its gates need."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit.store.tokens import service_token
from sidecar.cli import kubectl
from sidecar.cli.cluster import (
    first_epoch,
    release,
    rollout,
    secrets,
    service_accounts,
    services,
    shared_account,
    trial_peers,
)
from sidecar.cli.cluster.peer_logins import Peers
from sidecar.cli.cluster.release import (
    LOG_STORE_MASTER_SECRET,
    LOG_STORE_SECRET,
    MASTER_KEY,
    NAMESPACE,
    READER_SECRET,
    Release,
)
from sidecar.cli.cluster.service_accounts import Missing, ServiceAccounts
from sidecar.cli.context import defaults
from sidecar.cli.context import folder as context_folder
from sidecar.cli.kubectl import Object
from sidecar.cli.options.common_options import DURATION, FOLDER
from sidecar.cli.options.peer_options import PeerOptions, peer_options
from sidecar.deployment.scaffold import accounts
from sidecar.deployment.scaffold.policies import POLICY_FILE, ROUTES_FILE
from sidecar.kubernetes.injector import names
from sidecar.terminal import CliError

GROUP_EXAMPLES = """\b
Examples:
  epochgate cluster install prod
  epochgate cluster credentials models
"""
INSTALL_EXAMPLES = """\b
Examples:
  epochgate cluster install prod
  epochgate cluster install prod --kube-context production --timeout 10m
"""
CREDENTIALS_EXAMPLES = """\b
Examples:
  epochgate cluster credentials models
  epochgate cluster credentials models --service search
"""
DROP_SHARED_EXAMPLE = """\b
Example:
  epochgate cluster drop-shared
"""

_timeout_option = click.option(
    "--timeout",
    "timeout_ms",
    type=DURATION,
    default="5m",
    show_default=True,
    help="Maximum time to wait for a pod.",
)
_release_namespace_option = click.option(
    "--release-namespace",
    default=NAMESPACE,
    show_default=True,
    metavar="NAME",
    help="Namespace in which the chart is installed.",
)


@click.group(epilog=GROUP_EXAMPLES)
def cluster() -> None:
    """Install Epochgate in a Kubernetes cluster, and add namespaces.

    These commands run kubectl and Helm, which must be installed.
    """


@cluster.command(epilog=INSTALL_EXAMPLES)
@click.argument("folder", type=FOLDER, default=".")
@kubectl.kube_context_option
@_timeout_option
def install(folder: Path, timeout_ms: int) -> None:
    """Install or upgrade the Helm chart with the files in FOLDER.

    FOLDER is a folder of `epochgate init --platform helm`, by default the current one. The command
    creates the namespaces and Secrets that are missing, installs the chart with values.yaml, and
    waits for its pods. If the peers have no epoch, it signs the first one. Each service gets an
    account on the peers. Root, epoch, halt and resume keys stay on this machine.

    Run the command again after you have changed values.yaml or upgraded Epochgate. It then replaces
    authorities and peers one at a time, so the gates stay open. It never signs a later epoch.

    Exit status 69: kubectl or Helm has failed, or too few peers of a region answer. 75: the chart
    is installed, but FOLDER has too few epoch keys for the first epoch, this epoch may not have
    reached a region, or a peer lacks the accounts of services; do what the error says, and run the
    command again. 124: a pod did not become ready in time.
    """
    chart = Release.read(folder)
    found = context_folder.locate(folder)
    assert found is not None, "a named context is returned even if it does not exist"
    context = context_folder.read(found)
    values = defaults.use(click.get_current_context(), context)
    chart.check_values()
    name = kubectl.chosen_context() or kubectl.run("config", "current-context").strip()
    terminal.print_text(f"Installing the domain {chart.trust.domain} in the cluster {name}.")
    chart.check_cluster()
    if created := chart.create_namespaces():
        terminal.print_text(f"Created the namespaces {', '.join(created)}.")
    if created := chart.create_secrets():
        terminal.print_text(f"Created the Secrets {', '.join(created)}.")
    wanted = services.for_release(chart.namespaces, chart.values.get("services") or {})
    if chart.has_trial_peers:
        _store_accounts(chart)
    chart.install()
    terminal.print_text(f"Installed the chart in the namespace {NAMESPACE}. Waiting for its pods.")
    if context.settings.kube_context is None and not context.is_derived:
        context_folder.save_kube_context(context.folder, name)
    pods = rollout.Rollout(NAMESPACE, timeout_ms / 1000)
    pods.replace_failed_pods()
    pods.wait(rollout.PEER)
    had_epoch = first_epoch.exists(values.authority_file)
    if not had_epoch and not first_epoch.sign(chart, values):
        raise CliError(
            f"the installation is incomplete, because {folder} has too few epoch keys: all gates "
            "deny requests, and the services have no accounts and tokens yet. Sign the first epoch "
            f"in this folder with `epochgate epoch issue --policy {POLICY_FILE} --routes "
            f"{ROUTES_FILE} --key EPOCH_KEY_1 --key EPOCH_KEY_2`, and run this command again",
            terminal.INCOMPLETE,
        )
    pods.replace_outdated_pods()
    _provide_store_tokens(wanted, NAMESPACE)
    missing = Missing()
    if peers := Peers.of(_namespace_objects(NAMESPACE)):
        missing = ServiceAccounts(peers, pods).provide(wanted, chart.other_passwords())
        _require_accounts(missing, peers)
    _print_next_steps(chart, missing, had_epoch=had_epoch)


def _require_accounts(missing: Missing, peers: Peers) -> None:
    if missing.problem:
        step = "Wait until the peers are ready" if peers.is_trial else "Run the commands above"
        raise CliError(
            f"the accounts are incomplete, because {missing.problem}. The pods of a service "
            f"without an account may not become ready. {step}, and run this command again",
            terminal.INCOMPLETE,
        )


def _store_accounts(chart: Release) -> None:
    """Let new peers start with the account through which this command changes their accounts."""
    master = service_accounts.find_master(NAMESPACE, may_create=True)
    assert master is not None
    trial_peers.store(NAMESPACE, chart.trust.domain, master, ())


def _print_next_steps(chart: Release, missing: Missing, *, had_epoch: bool) -> None:
    if untried := ", ".join(missing.services):
        terminal.print_text(
            "", f"The chart is installed, but it is unknown whether these can log in: {untried}."
        )
    else:
        terminal.print_text("", "Epochgate is running.")
    if had_epoch and (services := first_epoch.own_policies(chart)):
        terminal.print_text(
            f"The epoch is unchanged. To change the policy of {', '.join(services)}, use "
            "`epochgate epoch issue --for SERVICE`."
        )
    commands = [line for name in chart.namespaces for line in release.gate_commands(name)]
    if commands:
        terminal.print_text(
            "New pods in a labelled namespace get the sidecar, or its new version:",
            "",
            *(f"  {line}" for line in commands),
        )


def _namespace_objects(release_namespace: str) -> Object:
    found = kubectl.find("configmap", "epochgate-namespace", release_namespace)
    if found is None:
        raise CliError(
            f"the chart is not installed in the namespace {release_namespace}; run `epochgate "
            "cluster install`, or name its namespace with --release-namespace",
            terminal.UNAVAILABLE,
        )
    return found


@cluster.command(epilog=CREDENTIALS_EXAMPLES)
@click.argument("namespaces", metavar="NAMESPACE...", nargs=-1, required=True)
@click.option(
    "--service",
    "named",
    multiple=True,
    metavar="NAME",
    help="Service that needs an account. Repeat the option for several services.  "
    "[default: the services of the workloads in the namespace]",
)
@kubectl.kube_context_option
@_release_namespace_option
@_timeout_option
def credentials(
    namespaces: tuple[str, ...], named: tuple[str, ...], release_namespace: str, timeout_ms: int
) -> None:
    """Create or renew what gated pods need in a namespace.

    The command creates an account on the peers for each service, and writes its password and its
    token for the log store to the Secret epochgate-accounts. If the peers are your own servers, it
    prints the command that creates the accounts there. It copies the digest key, and the shared
    token of the log store if there is one, into the Secret epochgate-credentials, and creates the
    NetworkPolicies. It creates the digest key if the cluster has none.

    Use it for a new service, for a namespace that is not in the values of the chart, and after a
    password has changed.

    Exit status 69: kubectl has failed, or the chart is not installed. 75: a peer of the chart does
    not have the accounts yet; run the command again when it is ready.
    """
    if wrong := [name for name in named if not accounts.is_name(name)]:
        raise CliError(
            f"--service: {wrong[0]!r} is not the name of a service; use up to 63 lower-case "
            "letters, digits, dots, hyphens and underscores",
            terminal.USAGE,
        )
    found = _namespace_objects(release_namespace)
    peers = Peers.of(found)
    # Gates that were added to the release's namespace by hand read its other Secrets directly.
    gated = [name for name in namespaces if name != release_namespace]
    if not named and release_namespace in namespaces:
        message = (
            f"{release_namespace} is the namespace of the release; name a service with --service"
        )
        raise CliError(message, terminal.USAGE)
    wanted = {
        one.name: named or services.running_in(one)
        for one in map(services.read_namespace, namespaces)
    }
    _copy_objects(found, gated, release_namespace)
    _provide_store_tokens(wanted, release_namespace)
    missing = Missing()
    if peers is not None:
        pods = rollout.Rollout(release_namespace, timeout_ms / 1000)
        missing = ServiceAccounts(peers, pods).provide(wanted)
        for name in (name for name, listed in wanted.items() if not listed):
            terminal.print_text(
                f"No service runs in {name} yet. Before you deploy one, run `epochgate cluster "
                f"credentials {name} --service NAME`."
            )
    if commands := [f"  {line}" for name in gated for line in release.gate_commands(name)]:
        terminal.print_text("To add the sidecar to its pods, run:", "", *commands)
    # For the user's own peers, printing the command that creates the accounts is the result.
    if peers is not None and peers.is_trial:
        _require_accounts(missing, peers)


def _copy_objects(found: Object, namespaces: list[str], release_namespace: str) -> None:
    data = (kubectl.find("secret", READER_SECRET, release_namespace) or {}).get("data", {})
    # As the chart does, refuse to copy the passwords that no pod may have.
    if private := sorted(data.keys() & {"writer", "master", "viewer", "operator"}):
        raise CliError(
            f"the Secret {READER_SECRET} has the key {private[0]}, but every gated namespace gets "
            "a copy of it; remove this key",
            terminal.CONFIGURATION,
        )
    store = (kubectl.find("secret", LOG_STORE_SECRET, release_namespace) or {}).get("data", {})
    data |= {"log-store": store["token"]} if "token" in store else {}
    data |= release.shared_digest_key(release_namespace)
    for namespace in namespaces:
        objects = json.loads(found["data"]["objects.json"])["items"]
        for one in objects:
            one["metadata"]["namespace"] = namespace
            if one["kind"] == "Secret":
                one["data"] = data
        if closing := _policies_that_would_be_opened(objects, namespace):
            objects = [one for one in objects if one["kind"] != "NetworkPolicy"]
            terminal.print_text(
                f"warning: no NetworkPolicy is created in {namespace}, because it would admit "
                f"clients that {', '.join(closing)} keeps out. Set networkPolicy.clients in the "
                "values of the chart, and run this command again.",
                err=True,
            )
        # Helm 4 refuses to change a field that another manager has set.
        kubectl.apply(objects, manager="helm")
        names = ", ".join(f"{one['kind']} {one['metadata']['name']}" for one in objects)
        terminal.print_text(f"The namespace {namespace} has: {names}.")


def _provide_store_tokens(wanted: Mapping[str, Sequence[str]], release_namespace: str) -> None:
    """Write the tokens beside the passwords of the services, if the store has a master secret.

    Args:
        wanted: The services of each namespace.
        release_namespace: Namespace of the store.
    """
    content = secrets.read(LOG_STORE_MASTER_SECRET, release_namespace).get(MASTER_KEY)
    if content is not None:
        where = f"the key {MASTER_KEY} of the Secret {LOG_STORE_MASTER_SECRET}"
        master = secrets.password(content, where)
        for target, listed in wanted.items():
            if tokens := {names.token_key(name): service_token(master, name) for name in listed}:
                secrets.update(names.ACCOUNTS_SECRET, target, tokens)
                terminal.print_text(
                    f"The namespace {target} has the log store tokens of: {', '.join(listed)}."
                )
    if secrets.read(LOG_STORE_SECRET, release_namespace):
        terminal.print_text(
            f"The log store accepts the shared token in the Secret {LOG_STORE_SECRET}, with which "
            "one pod can take the room of all services. docs/deploy/upgrade.md says how to turn "
            "it off."
        )


def _policies_that_would_be_opened(objects: list[Object], namespace: str) -> list[str]:
    """Return the other NetworkPolicies of a namespace, if one of ours admits every client."""
    ours = [one for one in objects if one["kind"] == "NetworkPolicy"]
    if all(rule.get("from") for one in ours for rule in one["spec"].get("ingress", ())[:1]):
        return []
    return [
        one["metadata"]["name"]
        for one in kubectl.list_objects("networkpolicies", f"--namespace={namespace}")
        if "Ingress" in one["spec"]["policyTypes"]
        and one["metadata"].get("labels", {}).get("app.kubernetes.io/part-of") != "epochgate"
    ]


@cluster.command("drop-shared", epilog=DROP_SHARED_EXAMPLE)
@peer_options
@click.option(
    "--force", is_flag=True, help="Remove the account even if it is in use. Its gates then close."
)
@kubectl.kube_context_option
@_release_namespace_option
@_timeout_option
def drop_shared(
    options: PeerOptions, release_namespace: str, timeout_ms: int, *, force: bool
) -> None:
    """End the account on the peers that several services share.

    With the password of this account, one pod can harm all others. The command refuses while a
    sidecar uses it, or a service has no account of its own. Otherwise it removes the password from
    the Secrets of all namespaces, and the account from the peers of the chart. For your own peers,
    run `epochgate peers accounts --drop-shared` afterwards.

    Exit status 1: the account is in use. 69: kubectl or a peer has failed.
    """
    target = options.resolve()
    peers = Peers.of(_namespace_objects(release_namespace))
    if peers is None:
        message = "the release has no accounts for services; run `epochgate cluster install`"
        raise CliError(message, terminal.CONFIGURATION)
    if peers.domain != target.trust.domain:
        raise CliError(
            f"the cluster runs the domain {peers.domain}, but the trust document belongs to "
            f"{target.trust.domain}; name the right cluster with --kube-context",
            terminal.CONFIGURATION,
        )
    namespaces = shared_account.namespaces_with_password()
    if not force and (users := shared_account.find_users(target, namespaces)):
        raise CliError(
            f"the shared account is still needed, so nothing was changed. {' '.join(users)}"
        )
    pods = rollout.Rollout(release_namespace, timeout_ms / 1000)
    shared_account.drop(peers, pods, target, namespaces)
