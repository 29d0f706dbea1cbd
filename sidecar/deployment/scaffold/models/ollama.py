"""Read the models of Ollama.

Names with one digest are aliases, as after `ollama cp`. A model that was created from another one
has its own digest but the same weights, so a halt of the original has to stop it too.
"""

import contextlib
import json
import re
from collections import defaultdict

from sidecar.deployment.scaffold.models.inquiry import Inquiry, RefusedError
from sidecar.deployment.scaffold.models.model_list import ENTRIES_MAX, UNKNOWN, Answer, Entry
from sidecar.deployment.scaffold.probe import Json, member, objects, texts

_WEIGHTS = re.compile(r"^FROM .*sha256[-:]([0-9a-f]{64})", re.MULTILINE)


def ask(inquiry: Inquiry) -> Answer:
    """Return the models."""
    listed = inquiry.read("/api/tags", may_recover=True)
    tags = [one for one in objects(listed.get("models")) if _name(one)]
    if len(tags) > ENTRIES_MAX:
        raise RefusedError("the list of the service is too long")
    entries: dict[str, Entry] = {}
    origins: dict[str, tuple[str, str]] = {}
    # The original is older than its copies, and gives the model its name.
    for tag in sorted(tags, key=lambda one: (texts(one.get("modified_at")), _name(one))):
        name = _name(tag)
        digest = "".join(texts(tag.get("digest"))) or name
        entries.setdefault(digest, Entry([])).names += [name, name.removesuffix(":latest")]
        with contextlib.suppress(RefusedError):
            origins[digest] = _origin(inquiry, tag, digest)
    for gone in inquiry.known.keys() - entries.keys():
        del inquiry.known[gone]
    if entries and not origins:  # a server that only imitates the list
        return Answer(list(entries.values()), remark="which of them share weights is not known")
    for digest in entries.keys() - origins.keys():
        entries[digest].uses.append(UNKNOWN)
    _link(entries, origins)
    return Answer(list(entries.values()))


def _name(tag: Json) -> str:
    return "".join(texts(tag.get("name"), tag.get("model"))[:1])


def _origin(inquiry: Inquiry, tag: Json, digest: str) -> tuple[str, str]:
    """Return what identifies the weights of a model, and the name of its parent, if it has one."""
    if remote := texts(tag.get("remote_model")):  # Ollama would pass the question on to its cloud
        return f"remote {remote[0]}", ""
    if digest not in inquiry.known:
        shown = inquiry.read("/api/show", json.dumps({"model": _name(tag)}))
        weights = _WEIGHTS.search("".join(texts(shown.get("modelfile"))))
        parent = "".join(texts(member(shown, "details").get("parent_model")))
        inquiry.known[digest] = weights[1] if weights else "", parent
    return inquiry.known[digest]


def _link(entries: dict[str, Entry], origins: dict[str, tuple[str, str]]) -> None:
    """Let each model use its parent, and let the originals with the same weights use each other."""
    digests = {name: digest for digest, entry in entries.items() for name in entry.names}
    parents = {}
    for digest, (weights, parent_name) in origins.items():
        parent = digests.get(parent_name, digest)
        # The name of the parent may have been given to other weights in the meantime.
        if parent != digest and (not weights or origins.get(parent, ("", ""))[0] in ("", weights)):
            parents[digest] = parent
            entries[digest].uses.append(entries[parent].names[0])
    originals = defaultdict(list)
    for digest, (weights, _) in origins.items():
        if weights and digest not in parents:
            originals[weights].append(entries[digest].names[0])
    for digest, (weights, _) in origins.items():
        entries[digest].uses += originals[weights]
