# Incidents in which a process is too old for what was signed.
# ../runbook.py describes the fields. Run `make docs` after a change.

- name: sidecar-too-old
  title: A sidecar is too old to read the epoch
  symptoms: >-
    Some sidecars deny all requests, and their status names the cause `EG609`. They run an older
    version than the sidecars that serve.
  cause: >-
    The epoch has entries for single services, and the sidecar refuses fields that it does not know.
    The epoch was signed with `--force`, or the sidecar was started later.
  steps:
    - text: List the sidecars that are too old.
      command: epochgate check --only entries
      exit_status: 1
    - text: >-
        Restart these sidecars with the current version, and keep their state folders. A rollback of
        the epoch does not help a sidecar that has served before, because it has to read every epoch
        since its last one.
  alerts: [EpochgateGateClosed]
  reasons: [EG609]
