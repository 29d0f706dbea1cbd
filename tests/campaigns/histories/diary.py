"""What the test did to a fleet, and what its client and its service saw.

Nothing in a diary comes from an audit log or from a report, so that it can judge both.
"""

import time

import msgspec


def now_ms():
    return time.time_ns() // 1_000_000


class Epoch(msgspec.Struct, kw_only=True):
    """An epoch that the test signed. `digests` are those of the model files that it requires."""

    seq: int
    holders: list[int]
    models: list[str]
    digests: list[str]
    observes: bool
    has_rollout: bool = False  # then only the policy outside it permits the last model
    policy_sha256: str = ""


class Swap(msgspec.Struct, kw_only=True):
    """The model files of a service were replaced. `old` and `new` are their digests.

    Attributes:
        approved: Whether an epoch had required the new digest by then.
    """

    service: str
    old: str
    new: str
    approved: bool


class Step(msgspec.Struct, kw_only=True):
    """One thing that the test did. Between `began_ms` and `settled_ms`, it took effect.

    Attributes:
        epoch: Number of the epoch that was in force after the step.
        facts: What else the test chose, such as the key of a halt.
    """

    kind: str
    began_ms: int
    settled_ms: int = 0
    epoch: int = 0
    service: str | None = None
    facts: dict = {}
    swaps: list[Swap] = []


class Request(msgspec.Struct, kw_only=True):
    """One request of the client.

    Attributes:
        files: Digest of the model files of the service at that time.
        approved: Whether an epoch had required this digest by then.
        forbidden: Whether the policy of the epoch does not list the model.
        closed: Whether a halt, or model files that the epoch does not accept, closed the gate.
        names_model: Whether `audit.requestedModel` was on.
        threshold: How many epoch keys the trust document of that time needed.
        served: Whether the service received the request.
    """

    decision_id: str
    at_ms: int
    service: str
    model: str
    epoch: int
    files: str
    approved: bool
    forbidden: bool
    closed: bool
    names_model: bool
    threshold: int
    served: bool


class Diary(msgspec.Struct, kw_only=True):
    """A whole history. `key_ids` has the ID of each key by the name of its file, such as halt-1."""

    key_ids: dict[str, str] = {}
    epochs: list[Epoch] = []
    steps: list[Step] = []
    requests: list[Request] = []

    def save(self, file):
        file.write_bytes(msgspec.json.format(msgspec.json.encode(self)))

    @classmethod
    def load(cls, file):
        return msgspec.json.decode(file.read_bytes(), type=cls)
