"""The content of section 3.

A request belongs to the period if its decision does. Its outcome counts with the decision, even if
the request ended after the period.
"""

import msgspec

from sidecar.audit_report.record_ref import RecordRef


class ReasonCount(msgspec.Struct, frozen=True, kw_only=True):
    """How many requests have one reason code, and the first of their records."""

    code: str
    name: str
    meaning: str
    count: int
    first: RecordRef


class Counts(msgspec.Struct, frozen=True, kw_only=True):
    """The numbers of requests. `requests` is `permitted` plus `denied`.

    Each permitted request is in one of `completed`, `cut`, `failed`, `late` and `without_outcome`.

    Attributes:
        permitted: Includes `observed`.
        observed: Requests that were let through only because of observe mode.
        denied: Includes `only_counted`.
        only_counted: Denials without a record of their own, for lack of space for denials.
        cut: The gate or the client ended the request.
        failed: The service or the sidecar failed.
        late: The request reached the service after the lease had expired.
        without_outcome: The request is still running, or its process ended first.
        sent: Requests that were sent to the service, as their outcomes say. The service may also
            have received those `without_outcome`.
        delegated: Those of `sent` for which another proxy got the permit.
        test_requests: Requests whose client said that they are tests. All counts include them.
        without_subject: Recorded requests that name no subject.
        not_verified: Requests whose record no verified checkpoint covers. All counts include them.
    """

    requests: int = 0
    permitted: int = 0
    observed: int = 0
    denied: int = 0
    only_counted: int = 0
    completed: int = 0
    cut: int = 0
    failed: int = 0
    late: int = 0
    without_outcome: int = 0
    sent: int = 0
    delegated: int = 0
    test_requests: int = 0
    without_subject: int = 0
    not_verified: int = 0
    denied_by_reason: tuple[ReasonCount, ...] = ()
    observed_by_reason: tuple[ReasonCount, ...] = ()


class EpochCounts(msgspec.Struct, frozen=True, kw_only=True):
    """The requests of one epoch. `epoch` is None for denials while a sidecar had no epoch."""

    epoch: int | None
    sha256: str | None
    first_ms: int
    last_ms: int
    counts: Counts


class ModelCounts(msgspec.Struct, frozen=True, kw_only=True):
    """The requests for one model or tool, under one epoch and policy, with the same model files.

    Attributes:
        requested_model: What the client asked for; None if the record does not say.
        served_model: The name of that model in the route table, if it is another one.
        requested_tool: The MCP tool that the client called, or None.
        running_models: Name and digest of the model files that the sidecar had measured last; empty
            if it measures none.
        not_verified: Requests of this row whose record no verified checkpoint covers.
        is_rest: This row adds up all further models, because clients named too many.
        unapproved: Permitted requests of this row whose model files no epoch had approved.
    """

    requested_model: str | None
    epoch: int | None
    policy_sha256: str | None
    running_models: dict[str, str]
    permitted: int
    observed: int
    denied: int
    sent: int
    first: RecordRef
    not_verified: int = 0
    is_rest: bool = False
    served_model: str | None = None
    requested_tool: str | None = None
    unapproved: int = 0


class ModelFiles(msgspec.Struct, frozen=True, kw_only=True):
    """Whether permitted requests were served with model files that no epoch had approved.

    A fleet that never required a digest has such requests only after its files were replaced.

    Attributes:
        is_included: False in a report about one person, which has no measurements. The numbers
            here and `running_models` of each row then say nothing.
        unapproved: The number of such requests.
        files: The names of these files, each with its digests.
        first_ms: The time of the first such request, or None.
        cannot_tell: Further permitted requests for which this is not known.
        before_noticed: Requests in the last seconds before a sidecar noticed a change to files
            that were not approved. They may have been served with either files.
        doubts: Why `cannot_tell` is not known, each as the end of "cannot tell, because ...".
    """

    is_included: bool = True
    unapproved: int = 0
    files: dict[str, tuple[str, ...]] = {}
    first_ms: int | None = None
    cannot_tell: int = 0
    before_noticed: int = 0
    doubts: tuple[str, ...] = ()


class Bucket(msgspec.Struct, frozen=True, kw_only=True):
    """The requests of one span of time. `permitted` includes `observed`."""

    start_ms: int
    permitted: int
    observed: int
    denied: int


class Timeline(msgspec.Struct, frozen=True, kw_only=True):
    """At most 100 adjacent spans of `bucket_ms` each, from the first request to the last."""

    bucket_ms: int
    buckets: tuple[Bucket, ...]


class Section(msgspec.Struct, frozen=True, kw_only=True):
    """Section 3.

    Attributes:
        first_late: The first outcome `late`, if there is one.
        not_recorded: What no count contains, one sentence each.
    """

    total: Counts
    epochs: tuple[EpochCounts, ...]
    models: tuple[ModelCounts, ...]
    timeline: Timeline
    first_late: RecordRef | None = None
    not_recorded: tuple[str, ...]
    model_files: ModelFiles = ModelFiles()
