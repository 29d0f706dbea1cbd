# Incidents that the fleet view shows: closed or silent sidecars, authorities, clocks, denials.
# ../runbook.py describes the fields. Run `make docs` after a change.

- name: closed-sidecar
  title: One sidecar denies all requests while the others serve
  symptoms: >-
    Clients of one pod get status 503. `epochgate status --fleet` shows the pod as `contained` or
    `quarantined`, and `epochgate wait` exits with status 124.
  cause: >-
    A part of this pod holds its gate closed: the disk, the audit log, a required sink, the stored
    state or a worker process. Other pods are not affected.
  steps:
    - text: >-
        Find the pod. The warning below the table names the reason code and the part that is at
        fault.
      command: epochgate status --fleet
    - text: Read what the reason code means and how to end it.
      command: epochgate explain "$CODE"
    - text: >-
        Repair the part. A `contained` sidecar then opens its gate by itself. Restart a
        `quarantined` sidecar.
    - text: Wait until all sidecars serve.
      command: epochgate wait --epoch "$EPOCH"
  variables:
    CODE: Reason code from the warning, such as `EG702`.
    EPOCH: Number of the current epoch, from the column `EPOCH`.
  alerts: [EpochgateLocalHold]

- name: silent-sidecar
  title: A sidecar has stopped reporting
  symptoms: >-
    `epochgate status --fleet` shows a sidecar as `silent`. Its clients get no response, or status
    503. The sidecar is listed until its report is removed or expires, which takes five times
    `beat.ttl`, or up to 90 s with the account of a service.
  cause: >-
    The process has ended or hangs, or it cannot write to any peer. With the reason `EG904`, the
    sidecar was shut down, and there is nothing to do.
  steps:
    - text: Find the sidecars that are silent.
      command: epochgate status --fleet
    - text: >-
        If the process has ended or hangs, restart it. Otherwise run `epochgate status` in its pod,
        which shows why each peer fails, and repair the connection.
    - text: Wait until all sidecars serve.
      command: epochgate wait --epoch "$EPOCH"
  variables:
    EPOCH: Number of the current epoch, from the column `EPOCH`.
  alerts: [EpochgateTargetDown]

- name: silent-authority
  title: An authority signs no beats
  symptoms: >-
    Sidecars log `authority_state`, and `epochgate_authority_up` is 0 for this authority. If too few
    other authorities sign, all sidecars deny requests with `EG102` when their leases end.
  cause: >-
    The peers answer, but get no new beats of this key. The authority has ended, cannot reach the
    peers, or refuses to sign. A key that was retired looks the same until it is removed from the
    trust document.
  steps:
    - text: >-
        Find the authority. It is named by the first 16 digits of the ID of its beat key, which
        `epochgate status` shows as `beat_key` on the authority's machine.
      command: epochgate status --fleet
    - text: >-
        Start the authority. If it runs, its log says why it signs nothing. The sidecars need no
        restart.
    - text: Wait until all sidecars serve.
      command: epochgate wait --epoch "$EPOCH"
  variables:
    EPOCH: Number of the current epoch, from the column `EPOCH`.
  alerts: [EpochgateAuthorityMissing, EpochgateNoAuthority]
  reasons: [EG103]

- name: wrong-clock
  title: The clock of a sidecar is wrong
  symptoms: >-
    A sidecar denies some or all requests with `EG102` or `EG101`, although peers and authorities
    work. It logs `clock`, and `epochgate_clock_offset_seconds` is large.
  cause: >-
    A sidecar compares the date of each beat with its wall clock. If its clock is ahead, leases are
    too short and end between two beats. If it is behind, beats seem to come from the future.
  steps:
    - text: >-
        Find the machine. The warning names the sidecar, or the authority if its clock differs from
        most others.
      command: epochgate status --fleet
    - text: >-
        Set the clock of this machine with NTP, for example with `chronyc makestep`. The sidecar
        usually needs no restart. If its clock was ahead, it can deny requests with `EG105` for a
        moment. If it then still finds all beats too old (`EG103`), restart it. That can happen if
        the authority's clock was ahead too, and no authority gets the sidecar's reports.
    - text: Confirm that the clocks agree.
      command: epochgate check --only clocks
  alerts: [EpochgateClockWrong]
  reasons: [EG103, EG104]

- name: denials-after-an-epoch
  title: A new epoch denies requests that were permitted before
  symptoms: >-
    `--watch` exits with status 1 and names a service. Its sidecars are `running`, but clients get
    status 403, or 502 if a route leads to a wrong address.
  cause: >-
    The policy or the route table of the new epoch is more restrictive than intended. `--watch` does
    not undo an epoch.
  steps:
    - text: See in the column `DENIED` which sidecars deny requests.
      command: epochgate status --fleet
    - text: >-
        Sign the previous settings again with the epoch keys. After `epoch issue --for SERVICE`, add
        the same option.
      command: epochgate epoch rollback --reason "$REASON" --yes --watch
  variables:
    REASON: Text for the signed epoch, such as the number of your ticket.
  alerts: [EpochgateDenialsHigh]
  reasons: [EG204]
