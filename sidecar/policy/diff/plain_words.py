"""Say what a change loosens, for a reader who does not know the fields of epochs and policies."""

from collections.abc import Mapping

from sidecar.policy.diff.differences import Change
from sidecar.policy.diff.findings import Finding
from sidecar.policy.diff.rollout_variants import OTHERS, split_place

VALUE_MAX = 120  # characters of a value, or of a list of services

_OBSERVES = "only observes the policy, so requests that it denies are let through"
_LISTS = {
    "budgets: models": "model",
    "budgets: tools": "tool",
    "budgets: tenants": "tenant",
    "budgets: regions": "region",
    "paths": "path",
    "methods": "method",
    "callers": "caller",
}
_PODS = {OTHERS: "the pods outside its rollout"}
_DIGESTS = {"code": "code", "image": "container image", "configuration": "configuration"}
_TEXTS: Mapping[str, str] = {
    "mode": _OBSERVES,
    "enforcement": _OBSERVES,
    "life": "is valid for {after} instead of {before}",
    "exempt target": "forwards {after} without a decision or a record",
    "annotations": "no longer records {before}",
    "audit: beats": "no longer records the permissions of the authority",
    "audit: caller": "no longer records the verified name of the caller",
    "audit: durability": "lets a response begin before its record is on the disk",
    "audit: headers": "no longer records the header {before}",
    "audit: paths": "no longer records the path of a request",
    "audit: receipts": "no longer tells clients which record is theirs",
    "audit: subject": "no longer records who asked",
    "audit: tenant": "no longer records the tenant",
}


def loosening_clause(finding: Finding) -> str:
    """Return the end of "The epoch ...", such as `permits the further model llama-70b`."""
    change = finding.change
    pods, where = split_place(change.where)
    short = Change(where, change.what, _cut(change.before), _cut(change.after), change.effect)
    text = _of_field(short) or _of_rule(short)
    if not text:
        sentence = Finding((), finding.part, short).sentence.removesuffix(".")
        where = "its settings" if finding.part == "epoch" else f"the {finding.part}"
        text = f"relaxes {where} ({sentence[0].lower()}{sentence[1:]})"
    text += f", on {_PODS.get(pods, pods)}" if pods else ""
    return f"{text}, for {_cut(', '.join(finding.services))}" if finding.services else text


def _of_field(change: Change) -> str:
    where = change.where
    if where == "model" and change.what == "removed":
        return "no longer reads and records which model a request asks for"
    if where in _TEXTS:
        return _TEXTS[where].format(before=change.before, after=change.after)
    if where in _LISTS:
        return _further(_LISTS[where], change)
    if where in _DIGESTS:
        which = "any" if change.after == "any" else "a further"
        return f"accepts {which} digest of the sidecar's {_DIGESTS[where]}"
    if where.startswith("file "):
        return f"no longer requires the digest of the model files {where.removeprefix('file ')}"
    if where.endswith("validations") and change.before:
        return f"no longer requires the check {change.before}"
    return ""


def _of_rule(change: Change) -> str:
    owner, _, field = change.where.partition(": ")
    kind, _, name = owner.partition(" ")
    if kind == "route" and not field:
        return f"forwards further requests by the route {name} ({change.after})"
    if kind != "rule":
        return ""
    if not field and change.what == "added":
        return f"permits {change.after.removeprefix('permit ')} by the new rule {name}"
    if not field:
        return f"drops the rule {name} ({change.before})"
    if field == "action":
        return f"makes the rule {name} {change.after} what it used to {change.before}"
    if field in _LISTS and change.after and not change.before and change.what == "changed":
        return f"{_further(_LISTS[field], change)} by the rule {name}"
    return ""


def _further(noun: str, change: Change) -> str:
    if not change.after:
        return f"permits any {noun}"
    return f"permits the further {noun}{'s' if ', ' in change.after else ''} {change.after}"


def _cut(text: str) -> str:
    return text if len(text) <= VALUE_MAX else f"{text[: VALUE_MAX - 3]}..."
