"""Section 6 of a report: what the verifiers did not check, and what no record can prove."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from sidecar.audit.read.verifier import VerificationReport
from sidecar.audit_report.document import Limit
from sidecar.audit_report.governance import Governance
from sidecar.audit_report.governed.section import Section as Governed
from sidecar.audit_report.logs.section import Log
from sidecar.audit_report.logs.section import Section as Logs
from sidecar.audit_report.wording import counted, sentence

Verified = Mapping[str, Sequence[VerificationReport]]  # name of a log -> results of its copies

NAMED_LOGS_MAX = 20  # for one limit; its text says how many there are
SENTENCES_MAX = 20  # about one topic
DIGEST_KEY_TOPIC = "The digest key"

ALWAYS = (
    Limit(
        topic="The clocks of the pods",
        text="The time of a record comes from the clock of its pod. The order of the records in "
        "one log is proved, but their times are not, and they decide what belongs to the period.",
    ),
    Limit(
        topic="Traffic around the gate",
        text="A request that reached the service without passing a gate is in no record. Compare "
        "the service's own list of decision IDs with the logs: `epochgate audit compare`.",
    ),
    Limit(
        topic="The conduct of the service",
        text="The records show what the gates forwarded. They do not show what the service did "
        "with a request, what it answered, or that it used the model files that were measured.",
    ),
    Limit(
        topic="The holders of the keys",
        text="A signature shows which key was used, not which person used it. Whoever controlled "
        "a pod could have signed false records with its key.",
    ),
    Limit(
        topic="This report",
        text="The report and SHA256SUMS are not signed, and its author and time are what the "
        "author says. Verify the folder with a trust document from another source: see VERIFY.md.",
    ),
)

# Topic, what to count in the result of a verification, and the text for the sum.
_UNCHECKED: tuple[tuple[str, Callable[[VerificationReport], int], str], ...] = (
    (
        "Damaged logs",
        lambda one: 0 if one.fault is None else one.records + one.unverified_records,
        "No signature confirms {} in logs that are damaged, also before the fault. Their requests "
        "are counted, and shown as not verified.",
    ),
    (
        "Logs without a signature",
        lambda one: 0 if one.fault or one.checkpoint else one.records,
        "No checkpoint was verified for {}. Anybody could have written them.",
    ),
    (
        "The unsigned tail",
        lambda one: one.tail_records,
        "The newest checkpoints do not cover the last {}. They could have been changed or removed "
        "without notice.",
    ),
    (
        "Incomplete records",
        lambda one: 1 if one.torn_bytes else 0,
        "The logs end with the beginning of {} that could not be read. The sidecar was still "
        "writing, or it was killed.",
    ),
    (
        "Requests without an outcome",
        lambda one: one.running + one.interrupted,
        "No outcome follows {} of a permit, in the whole logs. The request was still running, or "
        "its process ended first.",
    ),
    (
        "Denials without a record",
        lambda one: one.counted_denials,
        "Because denials had used their share of a log, or a log had no space, {} of a denial "
        "could not be written, in the whole logs. The sidecars only counted them.",
    ),
)


def of_logs(logs: Logs, verified: Verified) -> Iterator[Limit]:
    """Yield what the verification of the logs left open."""
    for topic, count, text in _UNCHECKED:
        counts = {name: sum(map(count, reports)) for name, reports in verified.items()}
        if total := sum(counts.values()):
            names = [name for name, number in counts.items() if number]
            yield _limit(topic, text.format(counted(total, "record")), names)
    given = [log for log in logs.logs if log.is_counted and log.folders]
    applies: Callable[[Log], object]
    for topic, applies, text in (
        (
            "Pruned records",
            lambda log: log.pruned,
            "Old records were deleted, and only their root is known.",
        ),
        (
            "The keys of the logs",
            lambda log: log.key_source == "folder of the log",
            "The key of a log was taken from its own folder, so both could have been replaced.",
        ),
        (
            "The end of the logs",
            lambda log: not any(one.result == "matches" for one in log.compared),
            "No checkpoint from outside the log was compared with it, so an older copy of the log "
            "would look the same.",
        ),
        (
            "Witnesses",
            lambda log: not log.witnesses,
            "No witness of the trust document has cosigned a checkpoint, so the sidecar could have "
            "shown other records to somebody else.",
        ),
    ):
        if names := [log.name for log in given if applies(log)]:
            yield _limit(topic, text, names)
    yield Limit(
        topic="Records after the last known checkpoint",
        text="Records that a sidecar wrote after the last checkpoint that an authority, a peer or "
        "a witness has seen could have been removed. A sidecar that never reported to an "
        "authority is in no list of instances.",
    )


def of_sections(
    governance: Governance, governed: Governed, about_stops: Iterable[str] = ()
) -> Iterator[Limit]:
    """Yield what the records of the authorities, the replay and the stops left open."""
    if not governance.logs:
        yield Limit(
            topic="The records of the authorities",
            text="No governance log was given, so the report cannot tell which logs must exist, "
            "and knows only the epochs and orders that the sidecars recorded. Use --governance "
            "and --trust.",
        )
    if missing := governance.history.missing:
        text = " ".join(map(sentence, missing[:SENTENCES_MAX]))
        more = len(missing) - SENTENCES_MAX
        text += f" {more:,} more are missing." if more > 0 else ""
        yield Limit(topic="Missing signed objects", text=text)
    if count := governed.replay.not_replayable:
        yield Limit(
            topic="The replay",
            text=f"The signed policy could not be applied again to {counted(count, 'decision')}. "
            "Section 3 gives the reasons.",
        )
    yield from (Limit(topic="Stops", text=text) for text in about_stops)


def uncounted(logs: Logs, verified: Verified) -> Iterator[str]:
    """Yield sentences about requests that the counts of section 3 lack."""
    if lines := sum(report.unreadable_lines for copies in verified.values() for report in copies):
        yield f"The counts lack {counted(lines, 'line')} of damaged logs that could not be read."
    lost = {one.log for one in logs.reasons if one.kind in ("missing", "ends early", "pruned")}
    if lost:
        yield (
            f"The counts lack the requests in the missing records of {counted(len(lost), 'log')}; "
            "see section 1."
        )


def _limit(topic: str, text: str, names: Sequence[str]) -> Limit:
    named = f", of which {NAMED_LOGS_MAX} are named" if len(names) > NAMED_LOGS_MAX else ""
    return Limit(
        topic=topic,
        text=f"{text} This concerns {counted(len(names), 'log')}{named}.",
        logs=tuple(names[:NAMED_LOGS_MAX]),
    )
