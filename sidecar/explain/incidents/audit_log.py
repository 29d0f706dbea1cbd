"""Incidents of the audit log of a sidecar, and questions that the log answers."""

from sidecar.explain.runbook import Runbook, Step

_CHECK = "epochgate check --only disk"
_PRUNE = 'epochgate audit prune --archive "$ARCHIVE"'
_ARCHIVE = {"ARCHIVE": "Folder on another disk that gets a copy of the log."}
_ALERTS = (
    "EpochgateAuditDiskFull", "EpochgateAuditDiskFilling", "EpochgateAuditBudgetRunningOut",
    "EpochgateLocalHold",
)  # fmt: skip

INCIDENTS = (
    Runbook(
        name="used-up-audit-budget",
        title="The audit log has used up its budget",
        symptoms="A sidecar denies all requests with `EG708`. Its log has errors with the event "
        "`audit_room`, and `/readyz?local` fails.",
        cause="The log has reached `audit.diskBudget`, and the sidecar may not delete old records: "
        "there is no sink, the sinks have not confirmed the records, or `audit.retention` is 0.",
        steps=(
            Step("On the machine of the sidecar, read why it does not prune.", _CHECK, 1),
            Step(
                "Copy the log to an archive, and let the sidecar delete the old records. The gate "
                "opens without a restart.",
                _PRUNE,
            ),
            Step(
                "To prevent this, add a sink or repair it, and set `audit.retention`. The sidecar "
                "then makes room by itself. With `audit.whenFull: prune`, it also does so without "
                "a sink, and the oldest records are lost."
            ),
        ),
        variables=_ARCHIVE,
        alerts=_ALERTS,
        reasons=("EG708",),
    ),
    Runbook(
        name="full-audit-disk",
        title="The disk of the audit log is full",
        symptoms="A sidecar denies all requests with `EG702` in the state `contained`. At its "
        "first start, it may instead print `No space left on device`, and wait.",
        cause="The log or other files have filled the disk. The gate opens by itself as soon as "
        "there is room.",
        steps=(
            Step("On the machine of the sidecar, read how much the log takes.", _CHECK, 1),
            Step("If other files take the space, delete them, or enlarge the volume."),
            Step(
                "If the log takes the space, copy it to an archive, and let the sidecar delete the "
                "old records. Never delete files of the log by hand.",
                _PRUNE,
            ),
            Step(
                "To prevent this, set `audit.diskBudget` below the size of the volume. With "
                "several workers, each one has this budget."
            ),
        ),
        variables=_ARCHIVE,
        alerts=_ALERTS,
        reasons=("EG702",),
    ),
    Runbook(
        name="audit-log-of-another-key",
        title="The audit log belongs to another instance key",
        symptoms="After a start, a sidecar denies all requests with `EG701`, although `epochgate "
        "audit verify` finds no damage.",
        cause="`state.dir` is new, but `audit.dir` was kept. The sidecar has created a new "
        "instance key, and only the old key can continue the log. If you still have the old state "
        "folder, restore it and restart the sidecar instead of taking these steps.",
        steps=(
            Step("On the machine of the sidecar, confirm the cause.", _CHECK, 1),
            Step(
                "Move the old log away. It can still be verified with its own key.",
                'mkdir "$OLD_LOG" && mv "$AUDIT_DIR"/* "$OLD_LOG"',
            ),
            Step(
                "Restart the sidecar, which begins a new log. From now on, keep `state.dir` and "
                "`audit.dir` on the same kind of volume."
            ),
        ),
        variables={
            "AUDIT_DIR": "The folder in `audit.dir`.",
            "OLD_LOG": "A new folder for the old log, outside `audit.dir`.",
        },
        alerts=("EpochgateLocalHold",),
        reasons=("EG701",),
    ),
    Runbook(
        name="review-after-a-halt",
        title="Find out what a halt has cut, and who cleared it",
        symptoms="A halt is over, and you need to know what it did on one sidecar.",
        cause="A halt cuts the running requests that it applies to. The audit log of each sidecar "
        "contains these requests, the halt and its clear.",
        steps=(
            Step(
                "Print the halt and its clear, each with its reason and who requested it. "
                "`epochgate governance log` also names the keys that signed them.",
                'epochgate audit query --order "$HALT_ID"',
            ),
            Step(
                "Print the requests that were running when the halt arrived, and how they ended. "
                "The halt has cut those with the outcome `abort`.",
                'epochgate audit query --in-flight "$HALT_ID"',
            ),
            Step(
                "Count the requests that halts have denied.",
                "epochgate audit stats --end deny --reason halt-global",
            ),
        ),
        variables={"HALT_ID": "The ID of the halt, as `epochgate halts` prints it."},
        alerts=("EpochgateHaltInForce",),
    ),
)
