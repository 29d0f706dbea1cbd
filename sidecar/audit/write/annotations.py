"""Returns what the record of a decision contains beside its fixed fields.

The policy supplies annotations and the name of the clause that denied the request. The requested
model, the mark of a test, the client's address and the `traceparent` are annotations too, because
readers of the first release refuse records with unknown fields. An annotation of the policy never
replaces one of these.
"""

from msgspec import UNSET, UnsetType

from sidecar.core.decision import problem_records
from sidecar.core.decision.gate import Denial
from sidecar.core.instant import Now
from sidecar.core.log.record import MODEL_ANNOTATION
from sidecar.core.request.head import RequestHead
from sidecar.core.rules.policy import PolicyVerdict

PolicyFields = tuple[dict[str, str] | UnsetType, str | UnsetType]  # annotations, clause name
NO_POLICY_FIELDS: PolicyFields = (UNSET, UNSET)


def policy_fields(
    verdict: PolicyVerdict | None, head: RequestHead | None, model: str = ""
) -> PolicyFields:
    """Return the annotations and the clause name to record for a request.

    Args:
        verdict: Result of a policy with expressions, or None.
        head: The request head, or None if the request could not be parsed.
        model: The requested model as it is recorded, or an empty string.
    """
    annotations = {} if verdict is None or verdict.annotations is None else verdict.annotations
    own = () if head is None else head.annotations
    if model:
        own += ((MODEL_ANNOTATION, model),)
    if own:
        annotations = dict(sorted((annotations | dict(own)).items()))
    clause = None if verdict is None else verdict.clause
    return annotations or UNSET, UNSET if clause is None else clause.name


def with_problem(
    annotations: dict[str, str] | UnsetType, denial: Denial, now: Now
) -> dict[str, str] | UnsetType:
    """Return the annotations of a denial together with its cause and what exactly went wrong."""
    own = problem_records.annotations(denial, now)
    return dict(sorted(((annotations or {}) | own).items())) if own else annotations
