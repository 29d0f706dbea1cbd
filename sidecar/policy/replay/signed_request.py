"""Rebuild a request from its record, for a replay under the policy that decided it.

That policy wrote the record, so the record says more than it says to a new policy. It names the
parent decision if the policy accepted one, and the model if the gate knew it.
"""

from sidecar.core.log.record import MODEL_ANNOTATION, DecisionRecord
from sidecar.core.request import requested_model
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.routes import RouteTable
from sidecar.policy.replay.recorded_request import RecordedRequest


class SignedRequest(RecordedRequest):
    """The request of one record, with the policy and the routes that were signed for it.

    Args:
        record: The record.
        table: The signed route table.
        policy: The signed policy.
        model_line: The header of the model, if the policy does not refer to it by name. It then
            makes no difference whether the model came from this header or from the body.
    """

    __slots__ = ("_model",)

    def __init__(
        self, record: DecisionRecord, table: RouteTable, policy: Policy, model_line: str | None
    ) -> None:
        listed = [name.decode() for name in policy.audit_policy.headers]
        super().__init__(record, listed, table, policy)
        model = "" if policy.sources.lists_sources else self.annotation(MODEL_ANNOTATION)
        is_exact = model.isascii() and "\\" not in model and len(model) < requested_model.NAME_MAX
        # The recorder also takes the model from such a path, but policies do not.
        is_of_path = record.path.encode().startswith(requested_model.MODEL_PATHS)
        self._model = model if is_exact and not is_of_path else ""
        if self._model and model_line is not None:
            self._lines = {**self._lines, model_line: self._model}

    def model_in_body(self) -> str:
        """Return the model that the record names."""
        return self._model

    def model(self) -> str:
        """Return the model that the request asked for."""
        return self._model or super().model()

    def parent_id(self) -> str:
        """Return the id of the parent decision; empty if the request had none."""
        return self.record.parent_id or ""

    def workload(self, which: str) -> str:
        """Return a value of the workload, if the record or the caller gives it."""
        value: str = getattr(self._policy.workload, which)
        return value or self.raise_unrecorded(f"workload.{which}")
