"""Write audit logs with the sidecar's journal and recorder, and get proofs with the command."""

import json
from dataclasses import dataclass

from click.testing import CliRunner

from sidecar.audit.format import checkpoints
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.recorder import Recorder
from sidecar.cli.proof import proof
from sidecar.core import canonical
from sidecar.core.decision.gate import Gate, decide
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.lease.lease import LeaseTerms, grant
from sidecar.core.lease.quorum import Agreement
from sidecar.core.log import cosignature, merkle
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.cosignature import Cosignature, WitnessKey
from sidecar.core.log.note import NoteKey
from sidecar.core.log.tlog_proof import TlogProof
from sidecar.core.objects import beat, epoch, services
from sidecar.core.objects.trust import Revoked, Role
from sidecar.core.request.head import RequestHead
from sidecar.core.rules import policy, routes
from sidecar.runtime.host.signer import sign
from tests.audit.journals import BOOT, DIGEST_KEY, SEGMENT_BYTES
from tests.support import builders, entries, rotation
from tests.support.builders import NOW

LOG_SIGNER = builders.instance_key()
ORIGIN = f"epochgate/test/chat-{LOG_SIGNER.key_id[:16]}"
LOG_KEY = str(NoteKey(ORIGIN, LOG_SIGNER.public))
ROOTS, WITNESSES = builders.signers(Role.ROOT, 2), builders.signers(Role.WITNESS, 3)
WITNESS_END_MS = NOW + builders.DAY_MS
OWN_POLICY = entries.policy_bytes("own")
# "constructor" is a valid name of a service, and a property of each object in JavaScript.
ENTRIES = dict.fromkeys(("chat", "embed", "constructor"), entries.entry(OWN_POLICY))
_PATHS = (b"/v1/chat", '/admin/\u00e9\U0001f600"\\<b>'.encode())


@dataclass(frozen=True)
class Governance:
    """The signed objects of a fleet, and the keys that have signed its epoch and its beat."""

    chain: list
    epoch_keys: list
    beat_keys: list
    epoch: bytes
    beat: bytes
    blobs: tuple
    snapshot: Snapshot


def governance(*, is_rotated=False, has_entries=False):
    """Return a fleet's objects. A rotated fleet has witnesses, and three trust documents."""
    roles = {**builders.ROLES, Role.WITNESS: (3, 2)} if is_rotated else builders.ROLES
    chain = [builders.make_trust(roles=roles, not_after={Role.WITNESS: WITNESS_END_MS})]
    epoch_keys, beat_keys = builders.signers(Role.EPOCH, 2), builders.signers(Role.BEAT, 1)
    if is_rotated:
        stolen = (Revoked(keyid=beat_keys[0].key_id, reason="stolen", at=NOW),)
        epoch_keys, beat_keys = (
            rotation.other_keys(Role.EPOCH, 2),
            rotation.other_keys(Role.BEAT, 1),
        )
        chain.append(rotation.make_successor(chain[-1], {Role.EPOCH: epoch_keys}))
        chain.append(rotation.make_successor(chain[-1], {Role.BEAT: beat_keys}, revoked=stolen))
    trust = chain[-1]
    reference, blobs = services.encode(ENTRIES if has_entries else {})
    statement = epoch.encode_statement(builders.epoch_predicate(trust, services=reference))
    raw_epoch = sign(epoch.PAYLOAD_TYPE, statement, *epoch_keys)
    current = builders.open_epoch(raw_epoch, trust)
    body = builders.beat_body(trust, current, issuer=beat_keys[0].key_id)
    raw_beat = sign(beat.PAYLOAD_TYPE, canonical.dump(body), *beat_keys)
    newest = builders.open_beat(raw_beat, trust)
    agreement = Agreement(current.seq, current.sha256, ("a", "b"), (newest,))
    snapshot = Snapshot(
        lease=grant(agreement, newest, builders.now(), LeaseTerms(4000, 500, 0)),
        epoch=current,
        trust_version=trust.version,
        policy=policy.parse(OWN_POLICY if has_entries else builders.POLICY),
        routes=routes.parse(builders.ROUTES),
    )
    return Governance(chain, epoch_keys, beat_keys, raw_epoch, raw_beat, blobs, snapshot)


def witness_key(signer, name="witness.example"):
    return WitnessKey(name, signer.public)


def cosign(text, signer, name="witness.example", time_s=NOW // 1000):
    """Return a signature line of a witness."""
    signature = signer.sign(cosignature.signed_message(text, time_s))
    return Cosignature(witness_key(signer, name), time_s, signature).line


def signed_note(size, root, witnesses=WITNESSES[:2]):
    unsigned = Checkpoint(ORIGIN, size, root)
    lines = [cosign(unsigned.text(), signer) for signer in witnesses]
    return checkpoints.sign_checkpoint(unsigned, LOG_SIGNER) + "".join(lines)


def write_log(folder, fleet, size):
    """Write the fleet's envelopes, then permits, outcomes and denials. Sign `size` records."""
    journal = Journal(folder, SEGMENT_BYTES)
    try:
        journal.recover(LOG_SIGNER, ORIGIN, BOOT, ORIGIN, builders.now())
        recorder = Recorder(journal, BOOT, ORIGIN, Gate().place_hold, lambda f: f(), DIGEST_KEY)
        _record_all(recorder, journal, fleet, size)
        flush = journal.start_flush()
        journal.finish_flush(flush, flush.run())
        leaves = [merkle.leaf_hash(line) for line in journal.unsequenced][:size]
    finally:
        journal.close()
    root = merkle.levels(leaves)[-1][0]
    checkpoints.write(folder, signed_note(size, root, ()))
    checkpoints.write_cosigned(folder, signed_note(size, root).encode())
    return folder


def _record_all(recorder, journal, fleet, size):
    def keep(kind, raw, sha256, **more):
        detail = {"envelope": raw.decode(), "sha256": sha256, **more}
        assert recorder.record_state_change(kind, detail, builders.now())

    snapshot = fleet.snapshot
    for trust in fleet.chain:
        keep("trust", trust.raw, trust.sha256, version=trust.version)
    keep("epoch", fleet.epoch, snapshot.epoch.sha256, services=[b.decode() for b in fleet.blobs])
    keep("beat", fleet.beat, snapshot.lease.beat.sha256)
    while (seq := journal.seq) < size:
        path, now = _PATHS[seq % 3 == 2], builders.now(seq)
        head = RequestHead(b"POST", path, path, ())
        recorder.record_decision(decide(snapshot, head, now), head, None, now)
        if path == _PATHS[0]:
            recorder.record_outcome(
                f"{BOOT}-{seq}", "permit", None, now, dur_ns=1000, sent=True, status=200
            )


def get_proof(folder, which):
    done = CliRunner().invoke(proof, ["get", str(folder), str(which)])
    assert done.exit_code == 0, done.output
    return json.loads(done.stdout_bytes)


def signed_again(bundle, line, index=None, size=None):
    """Return a bundle for another record, as the owner of the log's key could forge it."""
    if index is None:
        index = json.loads(bundle["record"])["seq"]
    # The record is the last leaf, so each of its siblings is on the left.
    root, hashes = merkle.leaf_hash(line), (bytes(32),) * index.bit_count()
    for sibling in hashes:
        root = merkle.node_hash(sibling, root)
    path = TlogProof(index, hashes, signed_note(size or index + 1, root).encode())
    text = line.decode(errors="surrogateescape")
    return {**bundle, "record": text, "proof": path.encode().decode()}
