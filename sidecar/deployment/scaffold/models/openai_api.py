"""Read the models of a server that lists them at /v1/models, such as vLLM, SGLang or llama.cpp."""

import itertools
import re
from collections import defaultdict

from sidecar.deployment.scaffold.models.inquiry import Inquiry, RefusedError
from sidecar.deployment.scaffold.models.model_list import ENTRIES_MAX, Answer, Entry
from sidecar.deployment.scaffold.probe import Json, member, objects, texts

_FILE_OPTIONS = ("--model", "-m", "--hf-repo", "-hf")  # of llama-server


def ask(inquiry: Inquiry, *, may_ignore_names: bool) -> Answer:
    """Return the models.

    Args:
        inquiry: Asks the service.
        may_ignore_names: Whether the policy says that the service may run its model under any
            name. Only the list of a known server is then safe.
    """
    listed = objects(inquiry.read("/v1/models", may_recover=True).get("data"))
    cards = [card for card in listed if isinstance(card.get("id"), str) and card["id"]]
    if len(cards) > ENTRIES_MAX:
        raise RefusedError("the list of the service is too long")
    owners = set(texts(*(card.get("owned_by") for card in cards)))
    if not cards or owners == {"vllm"}:
        return Answer(_with_adapters(cards))
    if owners == {"llamacpp"}:
        return _llama_cpp(inquiry, cards)
    if owners == {"sglang"}:
        return Answer(_with_adapters(cards), is_only=len(cards) == 1)
    if may_ignore_names:
        raise RefusedError("the service was not recognised, and may run a model under any name")
    return Answer(_with_adapters(cards), remark="other names and fallbacks are not known")


def _with_adapters(cards: list[Json]) -> list[Entry]:
    """Return the entries of a list in which `root` names the weights, and `parent` the base."""
    bases = [card for card in cards if not card.get("parent")]
    by_weights: dict[tuple[str, ...], Entry] = {}
    for card in cards:
        name, root, parent = str(card["id"]), texts(card.get("root")), texts(card.get("parent"))
        entry = by_weights.setdefault((*(root or [name]), *parent), Entry([], labels=root))
        entry.names.append(name)
        if parent:
            named = [one for one in cards if parent[0] in (one["id"], one.get("root"))]
            entry.uses += [str(one["id"]) for one in named or bases] or parent
    return list(by_weights.values())


def _llama_cpp(inquiry: Inquiry, cards: list[Json]) -> Answer:
    entries = [Entry(texts(card["id"], card.get("aliases"))) for card in cards]
    if not any("status" in card for card in cards):  # only a router reports the state of a model
        if len(cards) > 1:
            raise RefusedError("the service lists several models, but is no router")
        try:
            files = texts(inquiry.read("/props").get("model_path"))
        except RefusedError:  # with --api-key, only the list of models is public
            files = []
        entries[0].labels = _file_names([*files, *entries[0].names])
        return Answer(entries, is_only=True)
    by_file = defaultdict(list)
    for card, entry in zip(cards, entries, strict=True):
        arguments = itertools.pairwise(texts(member(card, "status").get("args")))
        files = [value for option, value in arguments if option in _FILE_OPTIONS]
        entry.labels = [name for name in _file_names(files) if name.endswith(".gguf")]
        by_file[tuple(files or entry.names)].append(entry)
    # Presets of one file are no aliases, because each can have its own adapters.
    for same in by_file.values():
        for entry in same:
            entry.uses = [other.names[0] for other in same]
    return Answer(entries)


def _file_names(paths: list[str]) -> list[str]:
    """Return the name of each GGUF file with its extension, and without it and a shard's number."""
    files = [re.split(r"[/\\]", path)[-1] for path in paths if path.endswith(".gguf")]
    return [*files, *(re.sub(r"(-\d{5}-of-\d{5})?\.gguf\Z", "", name) for name in files)]
