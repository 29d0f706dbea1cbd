"""Give each namespace the tokens with which its services send records to the log store."""

from collections.abc import Mapping, Sequence

from sidecar import terminal
from sidecar.audit.store.tokens import service_token
from sidecar.cli.cluster import secrets
from sidecar.cli.cluster.release import LOG_STORE_MASTER_SECRET, LOG_STORE_SECRET, MASTER_KEY
from sidecar.kubernetes.injector import names


def provide(wanted: Mapping[str, Sequence[str]], release_namespace: str) -> None:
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
            "one pod can take the room of all services. docs/log-store.md says how to turn it off."
        )
