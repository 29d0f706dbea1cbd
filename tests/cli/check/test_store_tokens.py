"""`check --cluster` says which gates lack a token for the log store, or have the shared one."""

from sidecar.deployment.inventory import Document, Inventory
from sidecar.kubernetes.checks import admission_checks
from sidecar.kubernetes.checks.namespaces import Namespace
from tests.cli.check import pod_cases


def findings(credentials=(), accounts=()):
    inventory = Inventory(has_cluster=True)
    secrets = [
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}
        for name, data in (
            ("epochgate-credentials", dict.fromkeys(credentials, "")),
            ("epochgate-accounts", dict.fromkeys(accounts, "")),
        )
    ]
    for value in (pod_cases.plain_pod(), *secrets):
        inventory.add(Document("", value, is_live=True, default_namespace="models"))
    namespace = Namespace("models", {}, {}, is_defined=True)
    contents = admission_checks._Contents(inventory)
    return list(admission_checks._missing_credentials(contents, namespace, {"log-store"}))


def test_a_missing_token_fails_and_the_shared_one_is_a_warning():
    assert findings(accounts=["TOKEN.chat"]) == []
    (missing,) = findings(accounts=["chat", "TOKEN.other"])
    assert "'failed'" in repr(missing)
    assert "epochgate cluster credentials models --service chat" in repr(missing)
    (shared,) = findings(["log-store"], ["TOKEN.chat"])
    assert "'warning'" in repr(shared)
