"""Checks of what puts the gate into pods and keeps it there: policies, injector and namespaces."""

import hashlib
import json
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import cached_property

from sidecar.core.wording import list_few_names
from sidecar.deployment.finding import Finding
from sidecar.deployment.inventory import Document, Inventory, table_at, text_at
from sidecar.kubernetes.checks import installation, workload
from sidecar.kubernetes.checks.namespaces import DEBUG_LABEL, Namespace, Namespaces
from sidecar.kubernetes.injector import injection, names, pod_shape

_NAMESPACE_POLICY = "epochgate-namespaces"
POLICIES = (
    installation.POD_POLICY,
    "epochgate-changes",
    "epochgate-scheduling",
    "epochgate-port-forward",
    _NAMESPACE_POLICY,
)
_POLICY, _BINDING = "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"
_RESTORE = "Delete each changed object, and install the Helm chart again."
_CREDENTIAL_FILE = re.compile(r"/etc/epochgate/credentials/([\w.-]+)")


def admission(inventory: Inventory) -> Iterator[Finding]:
    """The admission policies and the injector are installed as the chart wrote them."""
    release = installation.find(inventory)
    gated = [one for one in Namespaces(inventory).defined.values() if one.is_gated]
    has_policy = any(one.name in POLICIES for one in inventory.objects(_POLICY, _BINDING))
    if not (has_policy or release.is_found or release.problem):
        if not gated and not inventory.assume_labelled:
            return
        if not inventory.has_cluster:
            yield Finding(
                "skipped",
                "the objects of the chart are not among the manifests, so its defaults are assumed",
                "To use your own values, add --cluster, or give the output of `helm template`.",
            )
            return
    if not inventory.unread_resources.isdisjoint(
        ("validatingadmissionpolicies", "validatingadmissionpolicybindings")
    ):
        yield Finding("skipped", "the admission policies cannot be read")
        return
    problems = [problem for name in POLICIES for problem in _policy_problems(inventory, name)]
    if not release.is_found:
        problems.append(release.problem or f"ConfigMap {names.TEMPLATE_CONFIG_MAP} is missing")
    yield from (Finding("failed", problem, _RESTORE) for problem in problems)
    if not problems:
        yield Finding(
            "ok", f"the {len(POLICIES)} validating policies and their bindings are intact"
        )
    if not release.has_injector:
        text = "no injector is installed, so only pods from `epochgate inject` are admitted"
        yield Finding("warning", text, "If you did not choose this, set injection.mode to auto.")


def _policy_problems(inventory: Inventory, name: str) -> Iterator[str]:
    for kind, is_intact in ((_POLICY, _has_its_checksum), (_BINDING, _denies_everywhere)):
        found = installation.named(inventory, kind, name)
        if not found:
            yield f"{kind} {name} is missing"
        yield from (f"{kind} {name} was changed" for one in found if not is_intact(one))


def _has_its_checksum(policy: Document) -> bool:
    try:
        text = json.dumps(
            table_at(policy.value, "spec"),
            sort_keys=True,
            separators=(",", ":"),
            ensure_ascii=False,
        )
    except TypeError:  # keys of several types
        return False
    written = text_at(policy.value, "metadata", "annotations", f"{names.PREFIX}checksum")
    return hashlib.sha256(text.encode(errors="replace")).hexdigest() == written


def _denies_everywhere(binding: Document) -> bool:
    spec = table_at(binding.value, "spec")
    limits = {key: one for key, one in table_at(spec, "matchResources").items() if one}
    limits.pop("matchPolicy", None)
    selector = {"namespaceSelector": {"matchLabels": {names.GATE_LABEL: names.GATE_REQUIRED}}}
    actions = spec.get("validationActions")
    return (
        spec.get("policyName") == binding.name
        and isinstance(actions, list)
        and "Deny" in actions
        and limits == ({} if binding.name == _NAMESPACE_POLICY else selector)
    )


def namespaces(inventory: Inventory) -> Iterator[Finding]:
    """Each gated namespace has the right label and the credentials of the gate."""
    defined = Namespaces(inventory).defined.values()
    config = installation.find(inventory).template.annotations[installation.CONFIG_ANNOTATION]
    needed = set(_CREDENTIAL_FILE.findall(config))
    sound, contents = [], _Contents(inventory)
    for namespace in defined:
        name, value = namespace.name, namespace.labels.get(names.GATE_LABEL)
        if value is None:
            continue
        problems = []
        if not namespace.is_gated:
            problems.append(
                Finding(
                    "failed",
                    f"namespace {name} has {names.GATE_LABEL}={value}, which gates nothing",
                    f"Give the label the value {names.GATE_REQUIRED}, or remove it.",
                )
            )
        elif inventory.has_cluster and "secrets" not in inventory.unread_resources:
            problems += _missing_credentials(contents, namespace, needed)
        if namespace.is_gated and namespace.labels.get(DEBUG_LABEL) == "true":
            problems.append(
                Finding(
                    "warning",
                    f"in namespace {name}, port-forward and debug containers pass ungated",
                    f"When you are done, run `kubectl label namespace {name} {DEBUG_LABEL}-`.",
                )
            )
        yield from problems
        if not problems:
            sound.append(name)
    if sound:
        yield Finding("ok", f"the gate is required in: {list_few_names(sound)}")
    elif inventory.has_cluster and not any(names.GATE_LABEL in one.labels for one in defined):
        advice = f"Run `kubectl label namespace NAME {names.GATE_LABEL}={names.GATE_REQUIRED}`."
        yield Finding("warning", "no namespace requires the gate", advice)


class _Contents:
    """The services and Secrets of all namespaces. They are sorted once, when first needed."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory

    @cached_property
    def services(self) -> defaultdict[str, set[str]]:
        """Namespace -> the services of its pods."""
        found = defaultdict[str, set[str]](set)
        for one in workload.find(self._inventory):
            # The check `workloads` reports pods that are not valid.
            if not pod_shape.check_shape(one.pod):
                found[one.document.namespace].add(str(injection.service_of(one.pod)))
        return found

    @cached_property
    def secret_keys(self) -> defaultdict[tuple[str, str], set[str]]:
        """Namespace and name of a Secret -> its keys."""
        found = defaultdict[tuple[str, str], set[str]](set)
        for one in self._inventory.objects("Secret"):
            for part in ("data", "stringData"):
                found[one.namespace, one.name].update(table_at(one.value, part))
        return found


def _missing_credentials(
    contents: _Contents, namespace: Namespace, needed: set[str]
) -> Iterator[Finding]:
    name, secret = namespace.name, names.CREDENTIALS_SECRET
    keys = contents.secret_keys[name, secret]
    if missing := list_few_names(
        needed - keys - {names.SHARED_PASSWORD_KEY, names.SHARED_TOKEN_KEY}
    ):
        lack = f"{missing} in the Secret {secret}" if keys else f"the Secret {secret}"
        yield Finding(
            "failed",
            f"namespace {name} lacks {lack}, so its sidecars cannot start",
            f"Run `epochgate cluster credentials {name}`.",
        )
    if names.SHARED_PASSWORD_KEY in needed:  # otherwise the peers ask for no password
        yield from _missing_accounts(
            contents, namespace, has_shared=names.SHARED_PASSWORD_KEY in keys
        )
    if names.SHARED_TOKEN_KEY in needed:  # otherwise there is no log store
        yield from _missing_tokens(contents, namespace, has_shared=names.SHARED_TOKEN_KEY in keys)


def _services_without(
    contents: _Contents, namespace: Namespace, key_of: Callable[[str], str]
) -> tuple[list[str], str]:
    """Return the services that lack a key in the Secret of accounts, and the command for it."""
    name = namespace.name
    # The check `workloads` reports names that are not permitted.
    services = sorted(
        one
        for one in contents.services[name]
        if key_of(one) not in contents.secret_keys[name, names.ACCOUNTS_SECRET]
        and re.fullmatch(injection.SERVICE_PATTERN, one)
        and namespace.permits_service(one)
    )
    options = "".join(f" --service {one}" for one in services)
    return services, f"epochgate cluster credentials {name}{options}"


def _missing_tokens(
    contents: _Contents, namespace: Namespace, *, has_shared: bool
) -> Iterator[Finding]:
    services, command = _services_without(contents, namespace, names.token_key)
    if has_shared:
        yield Finding(
            "warning",
            f"the pods in namespace {namespace.name} get the shared token of the log store",
            "Give each service its own, and turn this one off, as docs/deploy/upgrade.md says.",
        )
    elif services:
        yield Finding(
            "failed",
            f"namespace {namespace.name} has no token for the log store for "
            f"{list_few_names(services)}, so these sidecars cannot start",
            f"Run `{command}`.",
        )


def _missing_accounts(
    contents: _Contents, namespace: Namespace, *, has_shared: bool
) -> Iterator[Finding]:
    name = namespace.name
    services, command = _services_without(contents, namespace, str)
    if services and has_shared:
        yield Finding(
            "warning",
            f"in namespace {name}, these services use the shared account: "
            f"{list_few_names(services)}",
            f"Run `{command}`, and restart their pods.",
        )
    elif services:
        yield Finding(
            "failed",
            f"namespace {name} has no password for the peers for {list_few_names(services)}, so "
            "these sidecars cannot start",
            f"Run `{command}`.",
        )
    elif has_shared:
        yield Finding(
            "warning",
            f"the pods in namespace {name} still get the password of the shared account",
            "When all pods have been restarted, run `epochgate cluster drop-shared`.",
        )
