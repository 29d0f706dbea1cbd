"""Section 3: how many requests were permitted and denied, why, and for which model."""

from sidecar.audit_report.decisions.section import (
    Counts,
    EpochCounts,
    ModelCounts,
    ModelFiles,
    ReasonCount,
    Section,
)
from sidecar.audit_report.governed.section import Replay, ReplayGroup
from sidecar.audit_report.page import governed, parts, words
from sidecar.audit_report.page.markup import Content, Html, element, joined
from sidecar.audit_report.page.parts import LogNumbers, Tone

_TERMS = (
    "The gate records a *decision* for each request before it forwards anything, and an *outcome* "
    "when a permitted request has ended. A request that was *let through, only observed* would "
    "have been denied without observe mode; it counts as permitted. A gate may forward requests "
    "only while it holds a *lease*, a permission that the authority renews every few seconds."
)
_MODELS = (
    "The *model asked for* is what the client wrote in its request, if the gate reads it. It is "
    "*served as* the model that the route table names for it. *Model files* "
    "are what the gate had last measured beside the service. They are *not approved* if no epoch "
    "had required their digest, although epochs had required another one or the files were "
    "replaced."
)
_REPLAY = (
    "For the *replay*, each recorded request was decided again under the policy that was signed "
    "for it. This is possible only if the record contains everything that the policy looks at."
)


def render(
    section: Section, replay: Replay, numbers: LogNumbers, *, is_person: bool = False
) -> Html:
    """Return the section. `is_person` says that the report is about one person."""
    total = section.total
    lead = f"The logs record {words.plural(total.requests, 'request')} in the period."
    if is_person:
        lead = f"The logs record {words.plural(total.requests, 'request')} of this person."
    return parts.section(
        3,
        element("p", "lead", lead),
        parts.explanation(_TERMS),
        bool(total.requests)
        and [
            parts.figures(
                (total.permitted, "permitted", "plain"),
                (total.observed, "of them let through, only observed", "warning"),
                (total.denied, "denied", "plain"),
                (total.sent, "sent to the service", "plain"),
            ),
            parts.table(
                ("#Requests", "Counted as", "Meaning"),
                _details(section, numbers),
                lambda row: [parts.count(row[0], row[1]), row[2], row[3]],
            ),
            parts.heading("For each epoch"),
            parts.table(
                (
                    "Epoch",
                    "#Permitted",
                    "#Of them observed",
                    "#Denied",
                    "#Cut",
                    "#Late",
                    "#No subject",
                ),
                section.epochs,
                _epoch,
            ),
            _reasons("Why requests were denied", "denied_by_reason", section, numbers),
            _reasons("What observe mode let through", "observed_by_reason", section, numbers),
            _models(section, numbers),
            _replay(replay),
        ],
        bool(section.not_recorded) and parts.heading("What no count contains"),
        parts.bullets(section.not_recorded),
    )


def _details(section: Section, numbers: LogNumbers) -> list[tuple[int, Tone, str, Content]]:
    total, late = section.total, section.first_late
    always: list[tuple[int, Tone, str, Content]] = [
        (total.completed, "plain", "completed", "Permitted, and the whole response was sent."),
        (total.cut, "plain", "cut", "Permitted, and then ended early by the gate or the client."),
        (total.failed, "plain", "failed", "Permitted, and then the service or the gate failed."),
        (
            total.late,
            "warning",
            "late",
            [
                "Permitted, but sent to the service after the lease had expired.",
                late is not None and [" The first is in ", numbers.record(late), "."],
            ],
        ),
        (
            total.without_outcome,
            "plain",
            "no outcome",
            "Permitted, and still running or interrupted. The service may have received them.",
        ),
        (
            total.without_subject,
            "plain",
            "no subject",
            "The record does not say who asked, so a search for a person cannot find it.",
        ),
        (
            total.not_verified,
            "warning",
            "not verified",
            "No verified checkpoint covers the record. All counts include these requests.",
        ),
    ]
    rare: list[tuple[int, Tone, str, Content]] = [
        (
            total.only_counted,
            "warning",
            "only counted",
            "Denied without a record of their own, because a log had no space for more denials.",
        ),
        (total.delegated, "plain", "delegated", "The gate decided, and another proxy forwarded."),
        (
            total.test_requests,
            "plain",
            "tests",
            "The client said that the request is a test. All counts include these requests.",
        ),
    ]
    return always + [row for row in rare if row[0]]


def _epoch(epoch: EpochCounts) -> list[Content]:
    counts = epoch.counts
    name = "without an epoch" if epoch.epoch is None else f"Epoch {epoch.epoch}"
    span = parts.small(parts.time(epoch.first_ms), " to ", parts.time(epoch.last_ms))
    return [
        parts.lines(name, span),
        parts.count(counts.permitted),
        parts.count(counts.observed, "warning"),
        parts.count(counts.denied),
        parts.count(counts.cut),
        parts.count(counts.late, "warning"),
        parts.count(counts.without_subject),
    ]


def _reasons(title: str, field: str, section: Section, numbers: LogNumbers) -> Content:
    def of(counts: Counts) -> tuple[ReasonCount, ...]:
        reasons: tuple[ReasonCount, ...] = getattr(counts, field)
        return reasons

    def cells(reason: ReasonCount) -> list[Content]:
        epochs = (
            f"{'none' if epoch.epoch is None else f'epoch {epoch.epoch}'}: {one.count:,}"
            for epoch in section.epochs
            for one in of(epoch.counts)
            if one.code == reason.code
        )
        return [
            parts.count(reason.count),
            parts.lines(reason.meaning, parts.small(f"{reason.code} {reason.name}")),
            words.listed(epochs, 8),
            numbers.record(reason.first),
        ]

    rows = of(section.total)
    headings = ("#Requests", "Reason", "By epoch", "First record")
    return bool(rows) and [parts.heading(title), parts.table(headings, rows, cells)]


def _models(section: Section, numbers: LogNumbers) -> Content:
    def cells(row: ModelCounts) -> list[Content]:
        asked, tool = row.requested_model, row.requested_tool
        name: Content = parts.code(asked) if asked else not tool and parts.small("not recorded")
        return [
            parts.lines(
                "all further models and tools" if row.is_rest else name,
                row.served_model and ("served as ", parts.code(row.served_model)),
                tool and ("tool ", parts.code(tool)),
                parts.small("first: ", numbers.record(row.first)),
                bool(row.not_verified)
                and (parts.count(row.not_verified, "warning"), " not verified"),
            ),
            parts.lines(
                "none" if row.epoch is None else f"Epoch {row.epoch}",
                row.policy_sha256 and parts.digest(row.policy_sha256),
            ),
            _files(row, section.model_files),
            parts.count(row.permitted),
            parts.count(row.denied),
            parts.count(row.sent),
        ]

    names = ("Model asked for", "Epoch and policy", "Model files", "#Permitted", "#Denied", "#Sent")
    return bool(section.models) and [
        parts.heading("For each model"),
        parts.explanation(_MODELS),
        _approval(section.model_files),
        parts.table(names, section.models, cells),
    ]


def _files(row: ModelCounts, files: ModelFiles) -> Content:
    if not files.is_included:
        return parts.small("not included in this report")
    return parts.lines(
        governed.models(row.running_models) or parts.small("not measured"),
        bool(row.unapproved) and parts.label("not approved", "warning"),
    )


def _approval(files: ModelFiles) -> Content:
    served = words.plural(files.unapproved, "request was", "requests were")
    unknown = words.plural(files.cannot_tell, "permitted request")
    return [
        bool(files.unapproved)
        and parts.paragraph(
            parts.label("not approved", "warning"),
            f" {served} served with model files that no epoch had approved.",
        ),
        bool(files.cannot_tell)
        and parts.paragraph(
            parts.label("cannot tell", "open"),
            f" For {unknown}, it is not known whether the model files were approved, because "
            f"{words.listed(files.doubts, 5)}.",
        ),
        bool(files.before_noticed)
        and parts.paragraph(
            parts.label("cannot tell", "open"),
            f" {words.plural(files.before_noticed, 'request was', 'requests were')} served in the "
            "last seconds before a gate noticed that its model files had been replaced. They are "
            "listed under the old files, but the new ones may have answered.",
        ),
    ]


def _replay(replay: Replay) -> Content:
    kinds: tuple[tuple[str, Tone, tuple[ReplayGroup, ...]], ...] = (
        ("differs", "fault", replay.differences),
        ("let through", "warning", replay.let_through),
        ("not replayed", "open", replay.not_replayed),
    )

    def cells(row: tuple[Html, ReplayGroup]) -> list[Content]:
        result, group = row
        examples = joined(map(parts.code, group.examples))
        return [
            result,
            parts.count(group.count),
            "none" if group.epoch is None else str(group.epoch),
            parts.lines(group.text, bool(examples) and parts.small("Decision IDs: ", examples)),
        ]

    rows = [(parts.label(word, tone), group) for word, tone, groups in kinds for group in groups]
    return [
        parts.heading("Do the decisions match the signed policy?"),
        parts.explanation(_REPLAY),
        parts.figures(
            (replay.agree, "match", "plain"),
            (replay.differ, "differ", "fault"),
            (replay.not_replayable, "cannot be replayed", "open"),
        ),
        parts.table(("<Result", "#Requests", "<Epoch", "Details"), rows, cells),
    ]
