# Incidents of the audit log of a sidecar, and questions that the log answers.
# ../runbook.py describes the fields. Run `make docs` after a change.

- name: used-up-audit-budget
  title: The audit log has used up its budget
  symptoms: >-
    A sidecar denies all requests with `EG708`. Its log has errors with the event `audit_room`, and
    `/readyz?local` fails.
  cause: >-
    The log has reached `audit.diskBudget`, and the sidecar may not delete old records: there is no
    sink, the sinks have not confirmed the records, or `audit.retention` is 0.
  steps:
    - text: On the machine of the sidecar, read why it does not prune.
      command: epochgate check --only disk
      exit_status: 1
    - text: >-
        Copy the log to an archive, and let the sidecar delete the old records. The gate opens
        without a restart.
      command: epochgate audit prune --archive "$ARCHIVE"
    - text: >-
        To prevent this, add a sink or repair it, and set `audit.retention`. The sidecar then makes
        room by itself. With `audit.whenFull: prune`, it also does so without a sink, and the oldest
        records are lost.
  variables:
    ARCHIVE: Folder on another disk that gets a copy of the log.
  alerts:
    - EpochgateAuditDiskFull
    - EpochgateAuditDiskFilling
    - EpochgateAuditBudgetRunningOut
    - EpochgateLocalHold
  reasons: [EG708]

- name: full-audit-disk
  title: The disk of the audit log is full
  symptoms: >-
    A sidecar denies all requests with `EG702` in the state `contained`. At its first start, it may
    instead print `No space left on device`, and wait.
  cause: >-
    The log or other files have filled the disk. The gate opens by itself as soon as there is room.
  steps:
    - text: On the machine of the sidecar, read how much the log takes.
      command: epochgate check --only disk
      exit_status: 1
    - text: If other files take the space, delete them, or enlarge the volume.
    - text: >-
        If the log takes the space, copy it to an archive, and let the sidecar delete the old
        records. Never delete files of the log by hand.
      command: epochgate audit prune --archive "$ARCHIVE"
    - text: >-
        To prevent this, set `audit.diskBudget` below the size of the volume. With several workers,
        each one has this budget.
  variables:
    ARCHIVE: Folder on another disk that gets a copy of the log.
  alerts:
    - EpochgateAuditDiskFull
    - EpochgateAuditDiskFilling
    - EpochgateAuditBudgetRunningOut
    - EpochgateLocalHold
  reasons: [EG702]

- name: audit-log-of-another-key
  title: The audit log belongs to another instance key
  symptoms: >-
    After a start, a sidecar denies all requests with `EG701`, although `epochgate audit verify`
    finds no damage.
  cause: >-
    `state.dir` is new, but `audit.dir` was kept. The sidecar has created a new instance key, and
    only the old key can continue the log. If you still have the old state folder, restore it and
    restart the sidecar instead of taking these steps.
  steps:
    - text: On the machine of the sidecar, confirm the cause.
      command: epochgate check --only disk
      exit_status: 1
    - text: Move the old log away. It can still be verified with its own key.
      command: mkdir "$OLD_LOG" && mv "$AUDIT_DIR"/* "$OLD_LOG"
    - text: >-
        Restart the sidecar, which begins a new log. From now on, keep `state.dir` and `audit.dir`
        on the same kind of volume.
  variables:
    AUDIT_DIR: The folder in `audit.dir`.
    OLD_LOG: A new folder for the old log, outside `audit.dir`.
  alerts: [EpochgateLocalHold]
  reasons: [EG701]

- name: review-after-a-halt
  title: Find out what a halt has cut, and who cleared it
  symptoms: A halt is over, and you need to know what it did on one sidecar.
  cause: >-
    A halt cuts the running requests that it applies to. The audit log of each sidecar contains
    these requests, the halt and its clear.
  steps:
    - text: >-
        Print the halt and its clear, each with its reason and who requested it. `epochgate
        governance log` also names the keys that signed them.
      command: epochgate audit query --order "$HALT_ID"
    - text: >-
        Print the requests that were running when the halt arrived, and how they ended. The halt has
        cut those with the outcome `abort`.
      command: epochgate audit query --in-flight "$HALT_ID"
    - text: Count the requests that halts have denied.
      command: epochgate audit stats --end deny --reason halt-global
  variables:
    HALT_ID: The ID of the halt, as `epochgate halts` prints it.
  alerts: [EpochgateHaltInForce]
