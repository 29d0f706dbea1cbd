"""Create the accounts of services on the peers, and give each namespace the passwords it needs."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from sidecar import terminal
from sidecar.cli.cluster import peer_logins, rollout, secrets, trial_peers
from sidecar.cli.cluster.peer_logins import Peers
from sidecar.cli.cluster.release import MASTER_KEY, MASTER_SECRET, READER_SECRET
from sidecar.core.peers.fault import PeerFault
from sidecar.deployment.scaffold import accounts
from sidecar.kubernetes.injector import names
from sidecar.runtime.host.randomness import fresh_bytes

_MASTER_BYTES = 32


def find_master(namespace: str, *, may_create: bool) -> str | None:
    """Return the master secret of a release, or None if it has none and none may be created."""
    content = secrets.read(MASTER_SECRET, namespace).get(MASTER_KEY)
    if content is not None:
        return secrets.password(content, f"the key {MASTER_KEY} of the Secret {MASTER_SECRET}")
    if not may_create:
        return None
    master = fresh_bytes(_MASTER_BYTES).hex()
    secrets.update(MASTER_SECRET, namespace, {MASTER_KEY: master})
    terminal.print_text(f"Created the Secret {MASTER_SECRET} in the namespace {namespace}.")
    return master


@dataclass(frozen=True, slots=True)
class Missing:
    """The services whose accounts are not known to work on every peer.

    Attributes:
        services: Their names.
        problem: Why the accounts do not work; empty if they could only not be tried.
    """

    services: Sequence[str] = ()
    problem: str = ""


@dataclass(frozen=True, slots=True)
class ServiceAccounts:
    """The accounts on the peers of a release.

    Attributes:
        peers: The peers.
        pods: The pods of the release.
    """

    peers: Peers
    pods: rollout.Rollout

    def provide(
        self, wanted: Mapping[str, Sequence[str]], others: Mapping[str, str] | None = None
    ) -> Missing:
        """Create the accounts, and write their passwords to the namespaces.

        While the shared account exists, a service gets its password only if its account works,
        because its pods would stop using the shared one.

        Args:
            wanted: The services of each namespace.
            others: The passwords of further accounts on the peers of the chart, by name.

        Returns:
            What is missing. On the user's own peers, nothing is while the shared account exists.
        """
        namespace, domain = self.pods.namespace, self.peers.domain
        services = sorted({name for listed in wanted.values() for name in listed})
        for_gates = secrets.read(READER_SECRET, namespace)
        has_shared = names.SHARED_PASSWORD_KEY in for_gates
        master = find_master(namespace, may_create=self.peers.is_trial)
        if master is None:
            _warn(
                f"the Secret {MASTER_SECRET} is missing, so no service gets an account of its own"
            )
            self._print_commands(services, has_master=False)
            if has_shared or not services:
                return Missing()
            return Missing(services, f"the Secret {MASTER_SECRET} is missing")
        passwords = {name: accounts.service_password(master, domain, name) for name in services}
        if self.peers.is_trial:
            missing = self._create(master, services, others)
        else:
            missing = self._try_logins(passwords, for_gates)
        failed = missing.services
        if has_shared and self._has_outdated_authority():
            _warn(
                "the authorities run with earlier values, and may not see pods that use the "
                "account of their service. Replace them with `epochgate cluster install`, or as "
                "the notes of Helm say, and run this command again"
            )
            failed = services
        if has_shared and failed:
            terminal.print_text(f"These services keep the shared account: {', '.join(failed)}.")
            passwords = {name: one for name, one in passwords.items() if name not in failed}
        for target, listed in wanted.items():
            if given := {name: passwords[name] for name in listed if name in passwords}:
                secrets.update(names.ACCOUNTS_SECRET, target, given)
                terminal.print_text(
                    f"The namespace {target} has the accounts of: {', '.join(given)}."
                )
        if has_shared and not failed:
            terminal.print_text(
                "Pods use the shared account until they are restarted. When all have been "
                "restarted, run `epochgate cluster drop-shared`."
            )
        return Missing() if has_shared and not self.peers.is_trial else missing

    def _create(
        self, master: str, services: list[str], others: Mapping[str, str] | None
    ) -> Missing:
        """Create accounts on the peers of the chart."""
        rules = trial_peers.store(self.pods.namespace, self.peers.domain, master, services, others)
        problems = trial_peers.set_accounts(self.peers, self.pods, master, rules)
        if not problems:
            return Missing()
        return Missing(services, f"not every peer has the accounts yet ({'; '.join(problems)})")

    def _try_logins(self, passwords: Mapping[str, str], tls_files: Mapping[str, bytes]) -> Missing:
        """Return the services that cannot log in to every peer, and say what to do about it."""
        failed, addresses = [], self.peers.addresses
        away: dict[str, str] = {}
        refused = []
        for name, password in passwords.items():
            terminal.show_progress(f"trying the account of {name}")
            login = accounts.service_username(self.peers.domain, name), password
            # A peer that does not answer would cost a timeout for each service.
            asked = [one for one in addresses if one.id not in away]
            errors = peer_logins.run(asked, login, [("PING",)], tls_files)
            away |= {
                peer: str(one) for peer, one in errors.items() if one.fault is not PeerFault.DENIED
            }
            if errors or away:
                failed.append(name)
            if errors.keys() - away.keys():
                refused.append(name)
        terminal.show_progress("")
        if away:
            problems = "; ".join(f"{peer}: {problem}" for peer, problem in away.items())
            _warn(f"the accounts cannot be tried from this machine ({problems})")
        problem = f"not every peer accepts the accounts of: {', '.join(refused)}" if refused else ""
        if problem:
            _warn(problem)
        if failed:
            self._print_commands(failed, has_master=True)
        return Missing(failed, problem)

    def _has_outdated_authority(self) -> bool:
        return any(
            one.part == rollout.AUTHORITY and (one.outdated_pod or not one.is_observed)
            for one in self.pods.read()
        )

    def _print_commands(self, services: Sequence[str], *, has_master: bool) -> None:
        options = "".join(f" --service {name}" for name in services)
        lines = [f"  epochgate peers accounts{options}"]
        if not has_master:
            lines.append(
                f"  kubectl --namespace {shlex.quote(self.pods.namespace)} create secret generic "
                f"{MASTER_SECRET} --from-file={accounts.MASTER_FILE}"
            )
        terminal.print_text(
            "The peers are your own servers. Create the accounts in the folder of the deployment, "
            f"whose file {accounts.MASTER_FILE} must be the key {MASTER_KEY} of the Secret "
            f"{MASTER_SECRET}. Then run this command again.",
            "",
            *lines,
            "",
        )


def _warn(text: str) -> None:
    terminal.print_text(f"warning: {text}.", err=True)
