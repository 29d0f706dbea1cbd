"""Compare what two policies record.

That changes no decision, so `epochgate policy diff` gives it no effect. Recording less weakens the
evidence all the same, so the review of an epoch counts it as looser.
"""

from collections.abc import Iterator

from msgspec import UNSET

from sidecar.core.request.source_body import ModelBody
from sidecar.core.rules.audit_policy import AuditPolicyBody
from sidecar.core.rules.clauses import or_empty
from sidecar.core.rules.policy_body import PolicyBody
from sidecar.policy.diff import directions
from sidecar.policy.diff.differences import Change, change_of
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE, code_of
from sidecar.policy.diff.wording import to_text

FIELDS = ("audit", "annotations")


def recording_changes(old: PolicyBody, new: PolicyBody) -> Iterator[Change]:
    """Yield each difference in `FIELDS`, with its effect on the evidence."""
    before, after = (one.audit or AuditPolicyBody() for one in (old, new))
    judged: dict[str, directions.Direction] = {}
    if after.caller == "digest":  # then the caller is the subject
        judged["subject"] = directions.neutral
    elif before.caller == "digest" and after.subject is UNSET:
        yield Change("audit: subject", "removed", "the caller", "", LOOSENS)
    for one in directions.changed_fields(before, after, judged):
        yield change_of(f"audit: {one.path}", one.before, one.after, one.effect)
    had, has = ({one.key: one for one in or_empty(body.annotations)} for body in (old, new))
    if keys := [key for key in had if key not in has]:
        yield Change("annotations", "changed", to_text(keys), "", LOOSENS)
    for key, now in has.items():
        if (was := had.get(key)) is None:
            yield change_of("annotations", UNSET, now, NONE)
        elif was != now:
            is_same = code_of(was.value_expression) == code_of(now.value_expression)
            yield change_of("annotations", was, now, NONE if is_same else EITHER)


def stops_reading_the_model(old: PolicyBody, new: PolicyBody) -> bool:
    """Return whether records no longer name the model that a request asks for."""
    return isinstance(old.model, ModelBody) and new.model is UNSET
