"""Change the accounts of the peers that the chart runs.

A change is first written to a Secret, which each new pod of a peer reads. It is then made in the
running peers through the account `cluster`, because the kubelet can take two minutes to update a
file. The password of this account is derived from the master secret, which no pod gets.
"""

import hmac
from collections.abc import Iterable, Mapping, Sequence

from sidecar.cli.cluster import peer_logins, rollout, secrets
from sidecar.cli.cluster.peer_logins import Peers
from sidecar.core import canonical
from sidecar.core.peers.fault import PeerFault
from sidecar.deployment.scaffold import accounts
from sidecar.runtime.sync.redis_client import CommandLine

SECRET = "epochgate-peer-accounts"  # noqa: S105, only its name
_ADMINISTRATOR = "cluster"
_RIGHTS = "-@all +echo +acl|setuser +acl|deluser +acl|save"
_SUFFIX = ".acl"


def login(master: str) -> tuple[str, str]:
    """Return the name and the password of the account `cluster`."""
    # The input for the password of a service contains a slash, so it cannot be the same.
    return _ADMINISTRATOR, hmac.digest(master.encode(), _ADMINISTRATOR.encode(), "sha256").hex()


def store(
    namespace: str,
    domain: str,
    master: str,
    services: Iterable[str],
    others: Mapping[str, str] | None = None,
) -> list[str]:
    """Add the accounts of these services to the Secret, and renew the rules of those that it has.

    Args:
        namespace: The namespace of the release.
        domain: The domain of the fleet.
        master: The master secret.
        services: The services that need an account.
        others: The passwords of further accounts of the shipped template, such as `viewer`.

    Returns:
        The name and the rules of each account, except `cluster`.
    """
    stored = (key.removesuffix(_SUFFIX) for key in secrets.read(SECRET, namespace) if key.islower())
    rules = {
        name: accounts.service_rule(domain, name, accounts.service_password(master, domain, name))
        for name in sorted({*stored, *services})
    }
    # No service has capital letters in its name.
    for name, password in (others or {}).items():
        rules[name.upper()] = accounts.account_rule(domain, name, password)
    name, password = login(master)
    own = {name.upper(): f"{name} reset on #{canonical.digest(password.encode())} {_RIGHTS}"}
    files = {f"{key}{_SUFFIX}": f"user {rule}\n" for key, rule in (rules | own).items()}
    secrets.update(SECRET, namespace, files)
    return list(rules.values())


def set_accounts(
    peers: Peers, pods: rollout.Rollout, master: str, rules: Iterable[str]
) -> list[str]:
    """Give the running peers these accounts. Return a sentence for each peer that lacks them."""
    # The server joins the words of a selector in parentheses again.
    return _change(peers, pods, master, [("ACL", "SETUSER", *rule.split()) for rule in rules])


def remove_shared_account(peers: Peers, pods: rollout.Rollout, master: str) -> list[str]:
    """Remove the shared account. Return a sentence for each peer that may still have it."""
    return _change(peers, pods, master, [("ACL", "DELUSER", accounts.READER)])


def _change(
    peers: Peers, pods: rollout.Rollout, master: str, commands: Sequence[CommandLine]
) -> list[str]:
    states = {one.name.removeprefix("epochgate-"): one.problem for one in pods.read()}
    problems = {one.id: states.get(one.id, "it does not exist") for one in peers.addresses}
    ready = [one for one in peers.addresses if not problems[one.id]]
    # The saved file lets the accounts survive a restart of the container within its pod.
    errors = peer_logins.run(ready, login(master), [*commands, ("ACL", "SAVE")])
    for peer, error in errors.items():
        if error.fault is PeerFault.DENIED:
            pods.replace_peer(f"epochgate-{peer}-0", "which started before the accounts existed")
        else:
            problems[peer] = str(error)
    return [f"{peer}: {problem}" for peer, problem in problems.items() if problem]
