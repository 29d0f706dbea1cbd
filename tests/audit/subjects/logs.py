"""Logs with the requests of callers, written by processes with chosen digest keys."""

from contextlib import closing
from dataclasses import replace

import msgspec

from sidecar.audit.subjects import digest
from sidecar.audit.write.recorder import Recorder
from sidecar.core import canonical
from sidecar.core.decision.gate import Gate
from sidecar.core.rules import audit_policy, policy
from tests.audit import journals
from tests.support import builders
from tests.support.invocations import reading, with_model

KEY, OTHER_KEY = journals.DIGEST_KEY, bytes(32)


def _permit():
    snapshot = journals.make_snapshot()
    body = canonical.load(snapshot.policy.raw, policy.PolicyBody, policy.MAX_BYTES)
    asking = msgspec.structs.replace(body, audit=audit_policy.AuditPolicyBody(subject="x-user"))
    return journals.make_permit(replace(snapshot, policy=policy.parse(canonical.dump(asking))))


PERMIT = _permit()


def request(*callers, observed=None, model=None, **changes):
    """Return a permit and its head, with one header line for each caller."""
    headers = tuple((b"x-user", name.encode()) for name in callers)
    permit, head = (
        replace(PERMIT, observed=observed),
        replace(journals.HEAD, headers=headers, **changes),
    )
    if model is None:
        return permit, head
    return replace(permit, snapshot=reading(permit.snapshot)), with_model(head, model)


def run(folder, requests, key=KEY, *, at_ms=0, names_key=True, segment_bytes=1 << 20):
    """Append the records of one process to a log, and return its boot ID."""
    boot, now = f"{at_ms:016x}", builders.now(at_ms)
    with closing(journals.open_journal(folder, segment_bytes)) as journal:
        recorder = Recorder(journal, boot, folder.name, Gate().place_hold, lambda run: run(), key)
        named = {digest.KEY_ID_FIELD: digest.key_id(key)} if names_key else {}
        recorder.record_state_change("start", {"version": "0.1.0", **named}, now)
        for permit, head in requests:
            decision_id = recorder.record_decision(permit, head, None, now)
            recorder.record_outcome(
                decision_id, "permit", None, now, dur_ns=1, sent=True, status=200
            )
            flush = journal.start_flush()
            journal.finish_flush(flush, flush.run())
    return boot
