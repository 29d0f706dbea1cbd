"""Read the models of LiteLLM.

A name that clients use stands for a group of deployments, each with a model of a provider. Groups
with the same deployments are aliases, and groups that share a provider's model use each other.
"""

import ipaddress
import os
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from fnmatch import fnmatchcase

from sidecar.deployment.scaffold.models.inquiry import Inquiry, RefusedError
from sidecar.deployment.scaffold.models.model_list import ENTRIES_MAX, UNKNOWN, Answer, Entry
from sidecar.deployment.scaffold.probe import Json, member, objects, texts

KEY_VARIABLE = "LITELLM_MASTER_KEY"  # the proxy reads its key from this variable, too

_FALLBACKS = (
    "fallbacks",
    "context_window_fallbacks",
    "content_policy_fallbacks",
    "default_fallbacks",
)


def ask(inquiry: Inquiry) -> Answer:
    """Return the models. The key is sent only if the proxy wants one and runs on this machine."""
    try:
        return _ask(inquiry)
    except RefusedError as error:
        key = os.environ.get(KEY_VARIABLE, "").strip()
        if not ipaddress.ip_address(inquiry.service.host).is_loopback:
            raise
        if not (key and key.isascii() and key.isprintable()):
            raise RefusedError(f"{error}; set {KEY_VARIABLE} as for LiteLLM") from None
    try:
        return _ask(replace(inquiry, api_key=key))
    except RefusedError as error:
        raise RefusedError(f"{error}, although {KEY_VARIABLE} was sent") from None


def _ask(inquiry: Inquiry) -> Answer:
    # Without a database, LiteLLM answers a request that lacks its key with status 500.
    groups, has_wildcards = _groups(objects(inquiry.read("/model/info").get("data")))
    if len(groups) > ENTRIES_MAX:
        raise RefusedError("the list of the service is too long")
    if not groups:
        return Answer((), remark="the service lists only wildcards" if has_wildcards else "")
    remarks = ["names that only a wildcard matches are unknown"] if has_wildcards else []
    try:
        settings = member(inquiry.read("/router/settings"), "current_values")
    except RefusedError:
        settings = {}
    if not settings:
        remarks.append("the fallbacks of the service could not be read, so add them as `uses`")
    entries = [*_entries(groups), *_aliases(settings, groups)]
    for entry in entries:
        for name in entry.names:
            for source in (settings, *groups.get(name, ())):
                entry.uses += _fallbacks(source, name)
    return Answer(entries, remark="; ".join(remarks))


def _groups(deployments: list[Json]) -> tuple[dict[str, list[Json]], bool]:
    """Return the parameters of the deployments of each group, and whether there are wildcards."""
    ids = ["".join(texts(member(one, "model_info").get("id"))) for one in deployments]
    counts = Counter(filter(None, ids))
    groups, wildcards = defaultdict(list), set()
    for deployment, its_id in zip(deployments, ids, strict=True):
        name = "".join(texts(deployment.get("model_name")))
        parameters = member(deployment, "litellm_params")
        # LiteLLM lists a wildcard once for each name that it knows, without the real model.
        if "*" in name or (counts[its_id] > 1 and _model(parameters) == name):
            wildcards.add(name)
        elif name:
            groups[name].append(parameters)
    return {name: groups[name] for name in sorted(groups)}, bool(wildcards)


def _entries(groups: dict[str, list[Json]]) -> list[Entry]:
    by_deployments: dict[frozenset[tuple[str, ...]], Entry] = {}
    by_model = defaultdict(list)
    for name, deployments in groups.items():
        key = frozenset((_model(one), *texts(one.get("api_base"))) for one in deployments)
        entry = by_deployments.setdefault(key, Entry([]))
        entry.names.append(name)
        for deployment in deployments:
            model = _model(deployment)
            # An automatic router picks a model for each request.
            if not model or "*" in model or model.startswith("auto_router/"):
                entry.uses.append(UNKNOWN)
            entry.labels.append(model)
            entry.uses += texts(deployment.get("silent_model"))  # gets a copy of each request
            by_model[_without_provider(model)].append(name)
    for entry in by_deployments.values():
        for model in {_without_provider(label) for label in entry.labels}:
            entry.uses += set(by_model[model])
    return list(by_deployments.values())


def _aliases(settings: Json, groups: dict[str, list[Json]]) -> Iterator[Entry]:
    for alias, target in member(settings, "model_group_alias").items():
        group = "".join(texts(target.get("model") if isinstance(target, dict) else target))
        if alias and group in groups:
            yield Entry([group, alias])
        elif alias in groups:
            yield Entry([alias], uses=[UNKNOWN])


def _fallbacks(settings: Json, name: str) -> Iterator[str]:
    """Yield the fallbacks of each rule that may apply to a group."""
    for key in _FALLBACKS:
        yield from texts(settings.get(key))
        for rule in objects(settings.get(key)):
            for pattern, targets in rule.items():
                is_same = _without_provider(pattern) == _without_provider(name)
                if is_same or pattern == "model" or fnmatchcase(name, pattern):
                    # A fallback with its own parameters can lead anywhere.
                    yield from [UNKNOWN] if objects(targets) else texts(targets)


def _model(parameters: Json) -> str:
    return "".join(texts(parameters.get("model")))


def _without_provider(model: str) -> str:
    return model.rpartition("/")[2].lower()
