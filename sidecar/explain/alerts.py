"""The runbook of each alert in `deploy/prometheus/alerts.yaml`.

These runbooks help to find the cause. The runbooks in `incidents/` end it, and name the alerts that
lead to them.
"""

from sidecar.explain.runbook import Runbook, Step

_URL = {
    "STATUS_URL": "URL of the status port of the process that the alert names, such as "
    "`http://10.0.0.7:17011`."
}
_STATUS = 'epochgate status --url "$STATUS_URL"'
_FLEET = "epochgate status --fleet"


def _check(text: str, *checks: str) -> Step:
    return Step(text, " ".join(["epochgate check", *(f"--only {name}" for name in checks)]))


_RENEW = (
    Step("List what expires, and what to do about each entry.", _STATUS),
    Step(
        "For the epoch, run `epochgate epoch renew`. For the trust document or a key, run "
        "`epochgate trust renew`, sign the draft with the root keys, and publish it. For a "
        "certificate, replace its file. No process needs a restart."
    ),
)
_MAKE_ROOM = (
    Step("Look at the audit log, and at how far each sink is behind.", _STATUS),
    Step(
        "If a sink is behind, repair it, because the sidecar keeps records until they are "
        "confirmed. Otherwise, move old records to an archive with `epochgate audit prune`, raise "
        "`audit.diskBudget`, or enlarge the volume. Never delete files of the log by hand."
    ),
)

# fmt: off
ALERTS = (
    Runbook(
        "EpochgateGateClosed", "A sidecar denies all requests",
        "A sidecar has denied all requests for a minute. Its clients get status 503.",
        "The sidecar has no lease, a local check has failed, or a halt or a quarantine is in "
        "force.",
        (Step("Read the reason code and its causes.", _STATUS),
         Step("Find out whether other sidecars are affected. If all are, look at the peers, the "
              "authorities and the epoch. If only one is, look at its node.", _FLEET),
         _check("Test the whole deployment. Each failed check says what to do.")),
        _URL, reasons=("EG101", "EG102", "EG801", "EG901")),
    Runbook(
        "EpochgateLocalHold", "A sidecar denies requests because of a local problem",
        "A sidecar denies all requests, although the peers and the authorities may be healthy.",
        "The audit log, a required sink, the state folder or a measured file of this sidecar has a "
        "problem. The label `reason` contains the reason code.",
        (Step("Read the reason, and which disk, sink or file causes it.", _STATUS),
         Step("Run `epochgate explain` with the reason code, and follow its advice. Most holds "
              "end without a restart when the cause has gone.")),
        _URL,
        reasons=("EG401", "EG402", "EG403", "EG405", "EG406", "EG701", "EG702", "EG703", "EG708")),
    Runbook(
        "EpochgateHaltInForce", "A signed halt is in force",
        "Sidecars deny the requests in the scope of a halt.",
        "An operator has signed a halt. It stays in force until it is cleared, also after a "
        "restart.",
        (Step("Read who signed each halt, why, and what it stops.", "epochgate halts"),
         Step("If the halt is still needed, silence the alert. Otherwise, end the halt with "
              "`epochgate clear` and the resume keys.")),
        reasons=("EG901", "EG902")),
    Runbook(
        "EpochgateQuarantined", "Sidecars have received conflicting signed objects",
        "Sidecars deny all requests, and a restart does not help.",
        "Two different epochs, beats or trust documents have the same number and valid "
        "signatures. Either a signer made a mistake, or signing keys were stolen.",
        (Step("On a host with a quarantined sidecar, run `epochgate evidence` and compare both "
              "objects."),
         Step("Find out who signed them. If a key may be stolen, replace it with `epochgate trust "
              "rotate --replace`. Then end the quarantine with `epochgate clear` and the ID of "
              "the evidence.")),
        reasons=("EG803", "EG903")),
    Runbook(
        "EpochgateLeaseMarginLow", "The lease of a sidecar nearly expires between beats",
        "The sidecar still forwards requests, but a short further delay would close its gate.",
        "Beats arrive late. A peer or an authority is slow, the sidecar gets too little CPU time, "
        "or a clock is wrong.",
        (Step("Look at the lease and at the result of each peer.", _STATUS),
         _check("Test the peers, the authorities and the clocks.",
                "peers", "authorities", "clocks"),
         Step("If all checks pass, look for CPU throttling of the sidecar and the authorities.")),
        _URL, reasons=("EG102", "EG103")),
    Runbook(
        "EpochgateClockWrong", "A clock is wrong",
        "Sidecars deny some or all requests, or will if the error grows.",
        "The wall clock of a sidecar and that of an authority differ by more than `sync.skew`.",
        (_check("Compare the clocks. If all sidecars differ from one authority, the clock of this "
                "authority is wrong.", "clocks"),
         Step("Repair the time synchronisation on the host, for example after reading `chronyc "
              "tracking`. No process needs a restart.")),
        reasons=("EG104", "EG105", "EG106")),
    Runbook(
        "EpochgateDenialsHigh", "A sidecar with an open gate denies many requests",
        "More than 5% of the requests are denied by the policy or have no route.",
        "A new policy or route table is stricter than intended, or clients have changed their "
        "requests.",
        (Step("Look at when the epoch was issued, and why.", "epochgate epoch show"),
         Step("Read the latest denials. Each record names the rule that denied the request.",
              'epochgate audit query "$AUDIT_DIR" --decision deny --since 15m'),
         Step("If the denials began with a new epoch, go back with `epochgate epoch rollback`. If "
              "they are intended, raise the threshold of the alert.")),
        {"AUDIT_DIR": "The folder `audit.dir` of the sidecar that the alert names."},
        reasons=("EG203", "EG204", "EG207", "EG302", "EG303")),
    Runbook(
        "EpochgateUpstreamErrors", "The service behind a sidecar fails",
        "More than 5% of the requests end with an error of the upstream. Clients get status 502 "
        "or 504, or an incomplete response.",
        "The gate permits the requests, but the service does not listen, is too slow, or closes "
        "connections.",
        (_check("In the pod, test whether the service accepts connections.", "service"),
         Step("Read the logs of the service, and look at its load.")),
        reasons=("EG020", "EG021", "EG022")),
    Runbook(
        "EpochgateLateWrites", "A sidecar sent a request after its lease had expired",
        "The sidecar has aborted the request, but the service may have begun to process it.",
        "The operating system paused the sidecar between the decision and the write.",
        (Step("Look for CPU throttling, swapping or a migration of the machine. Raise or remove "
              "the CPU limit of the sidecar."),
         Step("If the service must never process such a request, add the fence middleware to the "
              "service.")),
        reasons=("EG107",)),
    Runbook(
        "EpochgateWorkerDown", "A worker process of a sidecar does not work",
        "The sidecar has less capacity, and requests of this worker may have been cut.",
        "The worker hangs, or ends repeatedly. The usual cause is the memory limit.",
        (Step("Look at the workers and their restarts.", _STATUS),
         Step("Read the log lines with the event `worker_ended`. After signal 9, raise the memory "
              "limit.")),
        _URL),
    Runbook(
        "EpochgateTargetDown", "Prometheus cannot scrape a sidecar or an authority",
        "No other alert can fire for this process.",
        "The process has ended or hangs, or Prometheus cannot reach its status port.",
        (Step("If a sidecar still reports to the peers, only the path to its status port is "
              "broken. Check `listen.status` and the network policy.", _FLEET),
         Step("Otherwise, read the last log lines of the process, and start it again."))),
    Runbook(
        "EpochgatePeerDown", "A peer has failed",
        "A sidecar has received no valid reply from a peer for five minutes.",
        "The peer is down or unreachable, refuses the password or the certificate, or serves old "
        "data.",
        (Step("Read the problem of each peer, as this sidecar sees it.", _STATUS),
         _check("Test the peers from another machine.", "peers", "quorum"),
         Step("Repair or replace the peer. The authorities fill an empty peer by themselves.")),
        _URL, reasons=("EG103", "EG801", "EG802")),
    Runbook(
        "EpochgateQuorumAtRisk", "One more failed peer would close the gate",
        "Exactly as many peers give valid replies as the quorum requires.",
        "All other peers have failed, or the sidecars cannot reach them.",
        (Step("Stop all maintenance of the remaining peers."),
         _check("Find the peers that fail, and repair them.", "peers", "quorum")),
        reasons=("EG801",)),
    Runbook(
        "EpochgateSignatureInvalid", "A peer serves data with an invalid signature",
        "Sidecars ignore the data. They forward requests as long as enough other peers agree.",
        "The data on the peer was damaged or changed, or was signed with a key that may not sign "
        "it.",
        (Step("Read which peer is affected, and the reason code.", _STATUS),
         _check("Check whether an authority uses a key that was replaced.", "keys"),
         Step("Otherwise, find out who can write to the peer, and change its passwords.")),
        _URL, reasons=("EG601", "EG602", "EG603", "EG604", "EG611")),
    Runbook(
        "EpochgateAuthoritySilent", "An authority publishes no beats",
        "If too few other authorities sign beats, all sidecars deny all requests.",
        "The authority cannot reach enough peers, cannot write to its disk, or has no valid key "
        "or epoch.",
        (Step("Read the conditions of the authority.", _STATUS),
         _check("Find out whether enough other authorities sign beats.", "authorities"),
         Step("Follow the field `advice` in the log lines with the event `authority`.")),
        _URL, reasons=("EG103",)),
    Runbook(
        "EpochgateAuthorityMissing", "Sidecars get no beats from one of the authorities",
        "The fleet works as long as enough other authorities sign beats.",
        "The authority with this beat key has ended, or cannot sign or publish beats. The label "
        "`authority` contains the beginning of the key ID.",
        (_check("Find out which authority is silent, and whether another one may fail.",
                "authorities"),
         Step("Start the authority, or follow the field `advice` in its log. If it was removed on "
              "purpose, remove its key from the trust document with `epochgate trust rotate`.")),
        reasons=("EG103",)),
    Runbook(
        "EpochgateNoAuthority", "Too few authorities publish beats",
        "All sidecars deny all requests, because their leases have expired.",
        "Fewer authorities sign beats than the trust document requires. The others have ended, or "
        "cannot sign beats and store them on enough peers.",
        (_check("Find out whether the peers or the authorities are at fault.",
                "peers", "quorum", "authorities", "keys"),
         Step("Start an authority, or follow the field `advice` in its log. The sidecars forward "
              "requests again with the first beat.")),
        reasons=("EG102", "EG103")),
    Runbook(
        "EpochgateAuthorityCondition", "An authority reports a problem",
        "The label `condition` names the problem. The authority may still publish beats.",
        "The authority has a problem with its keys, its disk, its clock, the peers or an object "
        "on the peers.",
        (Step("Read the details of the condition.", _STATUS),
         Step("Follow the field `advice` in the log lines with the event `authority`."),
         _check("Test the whole deployment.")),
        _URL),
    Runbook(
        "EpochgateGovernanceLogForked", "One log key has signed two different governance logs",
        "The authority goes on signing beats. Auditors who see both logs will report a conflict.",
        "The authority was restored from a backup and could not get the missing records, or "
        "another process uses its log key.",
        (Step("Keep the state folder of the authority and its backups as evidence."),
         Step("Read where the two logs differ.", _STATUS),
         Step("If no restore explains the second log, treat the log key as stolen, and replace it "
              "with `epochgate trust rotate --replace`.")),
        _URL),
    Runbook(
        "EpochgateFleetDiverged", "Sidecars use an old epoch or trust document",
        "For five minutes, some sidecars have reported another epoch or trust document than the "
        "latest beat names.",
        "These sidecars cannot read or verify the new object, or do not meet its requirements.",
        (Step("Find the sidecars that are behind, and their reason codes.", _FLEET),
         Step("Run `epochgate explain` with the reason code, and follow its advice.")),
        reasons=("EG205", "EG206", "EG607", "EG807")),
    Runbook(
        "EpochgateLimitHalfUsed", "Something that grows with time has used half of its limit",
        "Nothing is denied. Near the limit, commands refuse drills and new policies, so that halts "
        "still find room.",
        "Orders, epochs, policies or records have accumulated on the peers or in the state folder "
        "of an authority. The label `limit` says which limit is meant.",
        (_check("Find the peer or the authority, and read what to do.", "growth"),
         Step("Follow that advice. Authorities measure every five minutes, so the alert ends a "
              "little later."))),
    Runbook(
        "EpochgateAuditBudgetRunningOut", "The audit log will use up its space within 30 days",
        "The sidecar still forwards requests. At the present rate, it will deny them after the "
        "time that the alert names.",
        "The budget or the disk is too small for the records of one `audit.retention`, and the "
        "sidecar may not delete records earlier.",
        (Step("Read how fast the log grows, and how much time is left.", _STATUS),
         Step("To keep all records, add a sink and set `audit.retention`, so that the sidecar "
              "deletes what the sink has confirmed. You can also raise `audit.diskBudget`, enlarge "
              "the volume, or archive records regularly with `epochgate audit prune`."),
         Step("If you do not need the oldest records, lower `audit.retention`, or set "
              "`audit.whenFull: prune`. Restart the sidecar after each change of a setting.")),
        _URL),
    Runbook(
        "EpochgateAuditDiskFilling", "The audit log is running out of space",
        "The sidecar still forwards requests. It will deny them when the space is used up.",
        "The log has used 80% of its budget or of its disk, and the sidecar cannot prune enough "
        "old records.",
        _MAKE_ROOM, _URL),
    Runbook(
        "EpochgateAuditDiskFull", "The audit log has no space left",
        "The sidecar denies all requests, because it cannot record its decisions.",
        "The log has used up its budget or its disk, and the sidecar cannot prune old records.",
        _MAKE_ROOM, _URL, reasons=("EG702", "EG708")),
    Runbook(
        "EpochgateCheckpointStalled", "Audit records wait for a signed checkpoint",
        "Recent records cannot be proved yet. The gate closes if the epoch limits this delay.",
        "The disk of the audit log is slow or fails.",
        (Step("Look at the audit log and at the holds of the sidecar.", _STATUS),
         Step("Look at `epochgate_audit_sync_duration_seconds`, and for disk errors in the log of "
              "the kernel. Move the pod to another node if its disk fails.")),
        _URL, reasons=("EG703", "EG704")),
    Runbook(
        "EpochgateSinkBehind", "An audit sink does not keep up",
        "Records have waited for the sink for more than a minute. If the sink is required, the "
        "gate closes when the delay reaches `maxLag`.",
        "The sink is unreachable or slow, or refuses the credentials.",
        (Step("Read the last error of the sink.", _STATUS),
         Step("Repair the sink. The sidecar then sends the waiting records by itself.")),
        _URL, reasons=("EG703",)),
    Runbook(
        "EpochgateSinkDropsRecords", "Audit records are missing in a sink",
        "The sink will never store some records.",
        "The sink rejected the records, or the sidecar pruned them before it could send them.",
        (Step("Read the log lines with the event `sink` to see why, and repair the sink."),
         Step("Records that the sink rejected are still in the local log. Save them with "
              "`epochgate audit export` before they are pruned."))),
    Runbook(
        "EpochgateExpiresSoon", "An epoch, trust document, key or certificate expires soon",
        "Nothing is denied yet. The labels `kind` and `name` say what expires.",
        "Three quarters of the lifetime have passed, and at most 30 days are left.",
        _RENEW, _URL),
    Runbook(
        "EpochgateExpiresWithinADay", "Something that the fleet needs expires within a day",
        "Nothing is denied yet. The labels `kind` and `name` say what expires.",
        "It was not renewed after the first warning, and nothing can replace it.",
        _RENEW, _URL),
    Runbook(
        "EpochgateExpired", "An epoch, trust document, key or certificate has expired",
        "Sidecars deny all requests, or new connections to a peer, a sink or a witness fail.",
        "It was not renewed in time. The labels `kind` and `name` say what has expired.",
        _RENEW, _URL, reasons=("EG109", "EG604", "EG606")),
)
# fmt: on
