"""Incidents that the fleet view shows: closed or silent sidecars, authorities, clocks, denials."""

from sidecar.explain.runbook import Runbook, Step

_FLEET = "epochgate status --fleet"
_EPOCH = {"EPOCH": "Number of the current epoch, from the column `EPOCH`."}
_WAIT = Step("Wait until all sidecars serve.", 'epochgate wait --epoch "$EPOCH"')

INCIDENTS = (
    Runbook(
        name="closed-sidecar",
        title="One sidecar denies all requests while the others serve",
        symptoms="Clients of one pod get status 503. `epochgate status --fleet` shows the pod as "
        "`contained` or `quarantined`, and `epochgate wait` exits with status 124.",
        cause="A part of this pod holds its gate closed: the disk, the audit log, a required sink, "
        "the stored state or a worker process. Other pods are not affected.",
        steps=(
            Step(
                "Find the pod. The warning below the table names the reason code and the part that "
                "is at fault.",
                _FLEET,
            ),
            Step("Read what the reason code means and how to end it.", 'epochgate explain "$CODE"'),
            Step(
                "Repair the part. A `contained` sidecar then opens its gate by itself. Restart a "
                "`quarantined` sidecar."
            ),
            _WAIT,
        ),
        variables={"CODE": "Reason code from the warning, such as `EG702`.", **_EPOCH},
        alerts=("EpochgateLocalHold",),
    ),
    Runbook(
        name="silent-sidecar",
        title="A sidecar has stopped reporting",
        symptoms="`epochgate status --fleet` shows a sidecar as `silent`. Its clients get no "
        "response, or status 503. The sidecar is listed until its report is removed or expires, "
        "which takes five times `beat.ttl`, or up to 90 s with the account of a service.",
        cause="The process has ended or hangs, or it cannot write to any peer. With the reason "
        "`EG904`, the sidecar was shut down, and there is nothing to do.",
        steps=(
            Step("Find the sidecars that are silent.", _FLEET),
            Step(
                "If the process has ended or hangs, restart it. Otherwise run `epochgate status` "
                "in its pod, which shows why each peer fails, and repair the connection."
            ),
            _WAIT,
        ),
        variables=_EPOCH,
        alerts=("EpochgateTargetDown",),
    ),
    Runbook(
        name="silent-authority",
        title="An authority signs no beats",
        symptoms="Sidecars log `authority_state`, and `epochgate_authority_up` is 0 for this "
        "authority. If too few other authorities sign, all sidecars deny requests with `EG102` "
        "when their leases end.",
        cause="The peers answer, but get no new beats of this key. The authority has ended, cannot "
        "reach the peers, or refuses to sign. A key that was retired looks the same until it is "
        "removed from the trust document.",
        steps=(
            Step(
                "Find the authority. It is named by the first 16 digits of the ID of its beat key, "
                "which `epochgate status` shows as `beat_key` on the authority's machine.",
                _FLEET,
            ),
            Step(
                "Start the authority. If it runs, its log says why it signs nothing. The sidecars "
                "need no restart."
            ),
            _WAIT,
        ),
        variables=_EPOCH,
        alerts=("EpochgateAuthorityMissing", "EpochgateNoAuthority"),
        reasons=("EG103",),
    ),
    Runbook(
        name="wrong-clock",
        title="The clock of a sidecar is wrong",
        symptoms="A sidecar denies some or all requests with `EG102` or `EG101`, although peers "
        "and authorities work. It logs `clock`, and `epochgate_clock_offset_seconds` is large.",
        cause="A sidecar compares the date of each beat with its wall clock. If its clock is "
        "ahead, leases are too short and end between two beats. If it is behind, beats seem to "
        "come from the future.",
        steps=(
            Step(
                "Find the machine. The warning names the sidecar, or the authority if its clock "
                "differs from most others.",
                _FLEET,
            ),
            Step(
                "Set the clock of this machine with NTP, for example with `chronyc makestep`. The "
                "sidecar usually needs no restart. If its clock was ahead, it can deny requests "
                "with `EG105` for a moment. If it then still finds all beats too old (`EG103`), "
                "restart it. That can happen if the authority's clock was ahead too, and no "
                "authority gets the sidecar's reports."
            ),
            Step("Confirm that the clocks agree.", "epochgate check --only clocks"),
        ),
        alerts=("EpochgateClockWrong",),
        reasons=("EG103", "EG104"),
    ),
    Runbook(
        name="denials-after-an-epoch",
        title="A new epoch denies requests that were permitted before",
        symptoms="`--watch` exits with status 1 and names a service. Its sidecars are `running`, "
        "but clients get status 403, or 502 if a route leads to a wrong address.",
        cause="The policy or the route table of the new epoch is more restrictive than intended. "
        "`--watch` does not undo an epoch.",
        steps=(
            Step("See in the column `DENIED` which sidecars deny requests.", _FLEET),
            Step(
                "Sign the previous settings again with the epoch keys. After `epoch issue --for "
                "SERVICE`, add the same option.",
                'epochgate epoch rollback --reason "$REASON" --yes --watch',
            ),
        ),
        variables={"REASON": "Text for the signed epoch, such as the number of your ticket."},
        alerts=("EpochgateDenialsHigh",),
        reasons=("EG204",),
    ),
)
