# Incidents in which a process has ended, or does not serve after its restart.
# ../runbook.py describes the fields. Run `make docs` after a change.

- name: only-authority-down
  title: The only authority has ended
  symptoms: >-
    All sidecars deny all requests with `EG102`, and the response names the cause `EG103`. All peers
    answer.
  cause: >-
    No authority signs beats, so each lease ends after `ttl`. If the authority is back before that,
    no request is denied.
  steps:
    - text: Confirm that no authority signs beats.
      command: epochgate check --only authorities
      exit_status: 1
    - text: >-
        Start the authority again with its state folder and its keys. If it ends again or signs
        nothing, its log says why. To survive the next failure, run a second authority on another
        machine.
    - text: Confirm that the gates are open.
      command: epochgate check --only sidecars --wait 30s
  alerts: [EpochgateNoAuthority, EpochgateGateClosed]
  reasons: [EG103]

- name: damaged-authority-state
  title: The state file of an authority is damaged
  symptoms: >-
    An authority ends at its start with the error that `authority.json` is damaged. If it is the
    only authority, all sidecars deny all requests with `EG102`.
  cause: >-
    `authority.json` in `state.dir` contains the epoch, the halts and the number of the last beat.
    Without the file, the authority takes them from the peers. It never makes this decision by
    itself.
  steps:
    - text: >-
        Confirm that the peers have the current epoch, and all halts that you know of. If they have
        lost data as well, restore the state folder from a backup instead, and give the authority a
        new beat key.
      command: epochgate check --only peers --only data --only epoch
    - text: >-
        Move the file aside, and keep it as evidence. Leave the other files where they are, so that
        the authority continues its governance log.
      command: mv "$STATE_DIR/authority.json" "$STATE_DIR/authority.damaged"
    - text: Start the authority. Then look for errors of its disk in the kernel's log.
    - text: Confirm that it signs beats, and that the gates are open.
      command: epochgate check --only authorities --only sidecars --wait 30s
  variables:
    STATE_DIR: The folder that `state.dir` names in the configuration.
  alerts: [EpochgateNoAuthority, EpochgateAuthoritySilent]

- name: damaged-sidecar-state
  title: The state file of a sidecar is damaged
  symptoms: >-
    After a restart, one sidecar denies all requests with `EG405`. `epochgate status` says that
    `marks.json` cannot be used.
  cause: >-
    `marks.json` in `state.dir` contains the newest epoch, the halts and the quarantine that the
    sidecar knows. Without the file, the sidecar believes a quorum of the peers, as a new pod does.
    It never makes this decision by itself.
  steps:
    - text: >-
        On the machine of the sidecar, confirm the cause. If the file belongs to another domain or
        cannot be opened, correct the configuration or the permissions instead.
      command: epochgate check --only config --only sidecars
      exit_status: 1
    - text: Confirm that the peers have the current epoch, and all halts that you know of.
      command: epochgate check --only quorum --only data --only epoch
    - text: >-
        Move the file aside, and keep it as evidence. Leave the other files where they are, so that
        the sidecar keeps its key and continues its audit log.
      command: mv "$STATE_DIR/marks.json" "$STATE_DIR/marks.damaged"
    - text: Restart the sidecar. Then look for errors of its disk in the kernel's log.
    - text: Confirm that the command lists this sidecar among those with an open gate.
      command: epochgate check --only sidecars --wait 30s
  variables:
    STATE_DIR: The folder that `state.dir` names in the configuration.
  alerts: [EpochgateGateClosed, EpochgateLocalHold]
  reasons: [EG405]
