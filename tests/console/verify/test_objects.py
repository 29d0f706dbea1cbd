"""The browser accepts the signed objects that a sidecar accepts, and reads the same from them."""

import json
import random

import msgspec
import pytest

from sidecar.core import canonical, envelope
from sidecar.core.objects import halt, report, services, trust
from sidecar.core.objects.signers import signed_by
from sidecar.core.objects.trust import Mark, Revoked, Role
from sidecar.core.peers import redis_keys
from sidecar.core.peers.content_store import ContentStore
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host.signer import sign
from tests.console.verify import damage, logs
from tests.console.verify.command import MALFORMED
from tests.console.verify.damage import b64
from tests.console.verify.proof_cases import STRANGERS
from tests.support import builders, rotation
from tests.support.builders import NOW, signers
from tests.support.orders import compacted

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
REVOKED_AT = NOW - 5
_OPEN = """async (text) => {
  const { kind, chain, raws, now } = JSON.parse(text);
  const trust = (await openTrustChain(chain.map(fromBase64), now)).at(-1);
  const open = {
    trust: (raw) => openTrust(raw, now), successor: (raw) => openTrust(raw, now, trust),
    epoch: (raw) => openEpoch(raw, trust, now), beat: (raw) => openBeat(raw, [trust], now),
    order: (raw) => openOrder(raw, trust, now), report: (raw) => openReport(raw, "test"),
  }[kind];
  const answers = [];
  for (const raw of raws) {
    answers.push(await open(fromBase64(raw)).then(
      ({ body, sha256 }) => ({ body, sha256 }), (error) => error.code ?? error.stack));
  }
  return JSON.stringify(answers);
}"""


def open_epoch(raw, current):
    """Accept an epoch as a new sidecar does, if a beat names it."""
    store = ContentStore(current)
    payload = envelope.parse(raw, 64 * 1024).unverified_payload
    sha256, statement = canonical.digest(payload), canonical.parse(payload, len(payload))
    store.add(redis_keys.epoch_key(current.domain, sha256), raw)
    try:
        seq = statement["predicate"]["seq"]
    except (KeyError, TypeError):
        seq = 0
    return store.epoch(Mark(seq=seq, sha256=sha256), None, NOW)


def open_beat(raw, current):
    opened = builders.open_beat(raw, current)
    if opened.body.domain != current.domain:
        raise ProtocolError(Reason.TYPE_CONFUSION, "another domain")
    return opened


PYTHON = {
    "trust": lambda raw, _: trust.parse(raw, NOW),
    "successor": lambda raw, current: current.open_successor(raw, NOW),
    "epoch": open_epoch,
    "beat": open_beat,
    "order": lambda raw, current: halt.open_order(raw, current, NOW),
    "report": lambda raw, _: report.open_report(raw, "test"),
}


def in_python(kind, raw, current):
    try:
        opened = PYTHON[kind](raw, current)
    except ProtocolError as error:
        return error.reason.code
    body = opened.predicate if kind == "epoch" else opened.body
    return {"body": json.loads(canonical.dump(body)), "sha256": opened.sha256}


def compare(page, kind, cases, chain=(TRUST,)):
    """Fail unless both agree. Return "valid" or the reason code for each case."""
    cases = list(cases)
    request = {"kind": kind, "chain": [one.raw for one in chain], "now": NOW}
    request["raws"] = [raw for _, raw in cases]
    answers = json.loads(page.evaluate(_OPEN, json.dumps(request, default=b64)))
    differences = []
    for (name, raw), browser in zip(cases, answers, strict=True):
        python = in_python(kind, raw, chain[-1])
        # An object with two defects may be refused for either.
        is_malformed = {str(python), str(browser)} & {*MALFORMED, "EG804"}
        if python != browser and not (is_malformed and str(python)[:2] == str(browser)[:2] == "EG"):
            differences.append(f"{name}: Python {str(python)[:60]}, browser {str(browser)[:200]}")
    assert not differences, "\n".join(differences[:20])
    print(f"compared {len(cases)} objects")  # noqa: T201, shown with -s
    return [answer if isinstance(answer, str) else "valid" for answer in answers]


def results(page, kind, raws, chain=(TRUST,)):
    return compare(page, kind, enumerate(raws), chain)


def revoking(*keys):
    return tuple(Revoked(keyid=key.key_id, reason="lost", at=REVOKED_AT) for key in keys)


FULL_REPORT = builders.report_bytes(
    reasons=("EG102",), epoch=Mark(1, EPOCH.sha256), beat=report.BeatRef("a" * 64, 1, "b" * 64),
    counters={"permits": 1}, drills=("x",), audit=report.AuditHead("log", 1, "c" * 64),
    runtime=report.Measured("d" * 64, None, "image", {"model": None}),
)  # fmt: skip
FLOORS = rotation.floors(Mark(1, EPOCH.sha256), beat={"e" * 64: 1})
RUNTIME = msgspec.structs.replace(
    EPOCH.predicate.runtime, image_digests=("i",), code_sha256=("f" * 64,), model_digests={"m": "d"}
)
SOUND = {
    "trust": ("trust", builders.trust_bytes(floors=FLOORS, revoked=revoking(*STRANGERS[:1])),
              logs.ROOTS),
    "successor": ("successor", rotation.successor_bytes(TRUST), logs.ROOTS),
    "epoch": ("epoch", builders.epoch_bytes(TRUST), signers(Role.EPOCH, 2)),
    "epoch with entries": (
        "epoch",
        builders.epoch_bytes(TRUST, EPOCH, services=services.encode(logs.ENTRIES)[0],
                             runtime=RUNTIME, removes=("rule",)),
        signers(Role.EPOCH, 2)),
    "beat": ("beat", builders.beat_bytes(TRUST, EPOCH), signers(Role.BEAT, 1)),
    "halt": ("order", builders.order_bytes(TRUST), signers(Role.HALT, 1)),
    "clear": ("order", builders.order_bytes(TRUST, clears="0" * 32), signers(Role.RESUME, 2)),
    "report": ("report", FULL_REPORT, [builders.instance_key()]),
}  # fmt: skip


@pytest.mark.parametrize("name", SOUND)
def test_each_field_and_signature_is_judged_as_in_python(verifier, name):
    kind, raw, keys = SOUND[name]
    damaged = damage.envelopes(raw, keys, STRANGERS, random.Random(17), 5)
    sound, *others = compare(verifier, kind, [("sound", raw), *damaged])
    assert sound == "valid"
    assert set(others) >= {"valid", "EG601", "EG608", "EG609", "EG610"}


def test_names_of_holders_are_judged_as_in_python(verifier):
    edges = (
        "\x1f \x7e\x7f\x9f\xa0\xad\u180e\u200a\u200b\u200e\u200f\u2027\u2028\u202e\u202f\u205f"
        "\u2060\u206f\u2070\ufeff\ufff9\ufffb\ufffc\U0001bca3\U0001d173\U000e007f\U000e0100"
    )
    names = (*rotation.NAMES, *rotation.NO_NAMES, None, 1, *edges)
    keys = (rotation.with_holders({(Role.HALT, 1): name}) for name in names)
    judged = results(verifier, "trust", [builders.trust_bytes(keys=one) for one in keys])
    assert judged[: len(rotation.NAMES) + 1] == ["valid"] * len(rotation.NAMES) + ["EG609"]


def test_signers_are_named_as_in_python_by_the_document_of_their_time(verifier):
    old, new = (rotation.with_holders({(Role.RESUME, 1): name}) for name in ("Ada", "Bo"))
    first = builders.make_trust(keys=old)
    second = first.open_successor(
        builders.trust_bytes(keys=new, version=2, prev_sha256=first.sha256, issued_at=NOW - 5), NOW
    )
    chain = f"(await openTrustChain(a.slice(1), {NOW})).at(-1)"
    for document, at in ((first, NOW - 6), (second, NOW - 5)):
        raw = builders.order_bytes(first, clears="0" * 32, issued_at=at)
        call = f"nameSigners(await openOrder(a[0], {chain}, {NOW}))"
        expected = signed_by(document.body, Role.RESUME, dict(envelope.parse(raw, 4096).signatures))
        assert outcome(verifier, call, raw, first.raw, second.raw) == str(expected)


def test_revoked_and_expired_keys_do_not_count(verifier):
    raw = builders.epoch_bytes(TRUST)
    first, second = signers(Role.EPOCH, 2)
    for revoked, expected in (([first], "EG602"), ([first, second], "EG604")):
        chain = (TRUST, rotation.make_successor(TRUST, revoked=revoking(*revoked)))
        assert results(verifier, "epoch", [raw], chain) == [expected]
    for end, expected in ((NOW + 1, "valid"), (NOW, "EG604")):
        chain = (builders.make_trust(not_after={Role.BEAT: end}),)
        assert results(verifier, "beat", [SOUND["beat"][1]], chain) == [expected]


def test_a_successor_needs_the_old_and_the_new_root_keys_and_must_follow(verifier):
    new = rotation.other_keys(Role.ROOT, 2)
    payload = damage.payload_of(rotation.successor_bytes(TRUST, {Role.ROOT: new}))
    raws = [
        sign(trust.PAYLOAD_TYPE, payload, *keys) for keys in (logs.ROOTS + new, logs.ROOTS, new)
    ]
    assert results(verifier, "successor", raws) == ["valid", "EG603", "EG603"]
    changes = {"version": 3, "prev_sha256": "0" * 64, "issued_at": 1, "domain": "other"}
    raws = [rotation.successor_bytes(TRUST, **{name: value}) for name, value in changes.items()]
    assert results(verifier, "successor", raws) == ["EG605", "EG605", "EG605", "EG609"]


def test_one_key_does_not_count_twice_under_two_ids(verifier):
    key, body = signers(Role.ROOT, 1)[0], json.loads(damage.payload_of(TRUST.raw))
    body["keys"]["0" * 64] = body["keys"][key.key_id]
    body["roles"]["root"]["keyids"] = [key.key_id, "0" * 64]
    payload = damage.compact(body)
    signature = key.sign(envelope.pae(trust.PAYLOAD_TYPE, payload))
    raw = envelope.assemble(
        trust.PAYLOAD_TYPE, payload, {key.key_id: signature, "0" * 64: signature}
    )
    assert results(verifier, "trust", [raw]) == ["EG609"]


def test_the_floor_accepts_its_epoch_without_signatures_and_refuses_older_ones(verifier):
    second = builders.make_epoch(TRUST, EPOCH)
    floors = rotation.floors(Mark(2, second.sha256))
    keys = {Role.EPOCH: rotation.other_keys(Role.EPOCH)}
    raws = [builders.epoch_bytes(TRUST, prev, reason=reason)
            for prev, reason in ((EPOCH, "test"), (EPOCH, "rival"), (None, "test"))]  # fmt: skip
    for changed, expected in ((None, "EG802"), (keys, "EG603")):
        chain = (TRUST, rotation.make_successor(TRUST, changed, floors=floors))
        assert results(verifier, "epoch", raws, chain) == ["valid", expected, expected]


def test_an_order_needs_a_role_for_its_action_at_the_time_of_signing(verifier):
    roles = (Role.HALT, Role.EPOCH, Role.ROOT, Role.RESUME, Role.BEAT)
    for clears, valid in ((None, roles[:3]), ("0" * 32, (Role.RESUME,))):
        raws = [builders.order_bytes(TRUST, clears=clears, keys=signers(r, 2)) for r in roles]
        assert results(verifier, "order", raws) == [
            "valid" if r in valid else "EG603" for r in roles
        ]
    keys = {Role.HALT: rotation.other_keys(Role.HALT)}
    second = rotation.make_successor(TRUST, keys, issued_at=NOW - 1)
    raws = [builders.order_bytes(TRUST, issued_at=at) for at in (NOW - 1, NOW)]
    chain = (TRUST, second, rotation.make_successor(second))
    assert results(verifier, "order", raws, chain) == ["valid", "EG603"]
    chain = (
        TRUST,
        second,
        rotation.make_successor(second, revoked=revoking(*signers(Role.HALT, 1))),
    )
    assert results(verifier, "order", raws, chain) == ["EG604", "EG604"]


def test_a_beat_must_be_signed_by_the_issuer_that_it_names(verifier):
    raw = builders.beat_bytes(TRUST, EPOCH, issuer=builders.signer(Role.BEAT, 2).key_id)
    assert results(verifier, "beat", [raw]) == ["EG601"]


def test_keys_of_small_order_are_refused(verifier):
    """Anybody can sign for such a key: a try succeeds if the order divides the hash."""
    prime = 2**255 - 19
    order_8 = 2707385501144840649318225287225658788936804267575313519463743609750303402022
    ys = (0, 1, prime - 1, prime, prime + 1, order_8, prime - order_8)
    keys = [(y | sign_bit << 255).to_bytes(32, "little") for y in ys for sign_bit in (0, 1)]
    tries = [damage.keyless_signature(number) for number in range(1, 40)]
    assert not any(envelope.verify(key, b"x", one) for key in keys for one in tries)
    accepted = verifier.evaluate(
        """async ([keys, tries]) => (await Promise.all(keys.flatMap((key) =>
          tries.map((one) => isSigned(key, "x", fromHex(one)))))).filter(Boolean).length""",
        [[key.hex() for key in keys], [one.hex() for one in tries]],
    )
    assert accepted == 0


def outcome(page, call, *arguments):
    """Return the result of an expression over `a`, or the code of its refusal."""
    script = f"""async (text) => {{
      const a = JSON.parse(text), trust = await openTrust(a.pop(), {NOW});
      try {{ return {call}; }} catch (error) {{ return error.code ?? error.stack; }}
    }}"""
    return page.evaluate(script, json.dumps([*arguments, TRUST.raw], default=bytes.decode))


def test_the_set_of_orders_has_the_digest_that_a_sidecar_calculates(verifier):
    drill = halt.Scope(kind="drill", value="")
    orders = [builders.make_order(TRUST, number=number) for number in (1, 2, 2)]
    orders.append(builders.make_order(TRUST, clears=orders[0].body.halt_id))
    orders.append(builders.make_order(TRUST, number=3, scope=drill))
    orders.append(builders.make_order(TRUST, number=4, scope=halt.Scope(kind="tool", value="wipe")))
    call = f"await orderSet(await Promise.all(a.map((raw) => openOrder(raw, trust, {NOW}))))"
    found, expected = outcome(verifier, call, *(o.raw for o in orders)), halt.NO_HALTS.union(orders)
    assert (found["seq"], found["sha256"]) == (5, expected.sha256)
    expected = expected.union([compacted(expected, TRUST)])
    found = outcome(verifier, call, *(order.raw for order in expected.orders))
    assert (found["seq"], found["sha256"]) == (expected.seq, expected.sha256)
    assert outcome(verifier, call, builders.order_bytes(TRUST, transient=True)) == "EG609"


def test_an_earlier_epoch_is_verified_by_the_digest_in_the_next(verifier):
    later, first = builders.epoch_bytes(TRUST, EPOCH), builders.epoch_bytes(TRUST)
    call = f"(await openEarlierEpoch(a[0], await openEpoch(a[1], trust, {NOW}), [trust])).signers"
    assert outcome(verifier, call, first, later) == sorted(k.key_id for k in signers(Role.EPOCH, 2))
    assert outcome(verifier, call, builders.epoch_bytes(TRUST, signed_by=1), later) == []
    assert outcome(verifier, call, builders.epoch_bytes(TRUST, reason="rival"), later) == "EG804"


def test_a_blob_must_have_the_digest_and_the_size_that_the_epoch_names(verifier):
    named = msgspec.to_builtins(EPOCH.predicate.policy)
    call = "toText(await openBlob(a[0], a[1]))"
    assert outcome(verifier, call, builders.POLICY, named) == builders.POLICY.decode()
    assert outcome(verifier, call, builders.POLICY.replace(b"cut", b"cat"), named) == "EG202"
    assert outcome(verifier, call, builders.POLICY, named | {"size": 1}) == "EG202"


def test_the_entry_of_a_service_is_read_only_from_a_valid_part_of_the_index(verifier):
    call = "(await openEntry(a[0], a[1], a[2])) ?? null"
    reference, blobs = services.encode(logs.ENTRIES)
    own = msgspec.to_builtins(logs.ENTRIES["chat"])
    for service, expected in (("chat", own), ("constructor", own), ("other", None)):
        assert outcome(verifier, call, reference.sha256, blobs, service) == expected
    assert outcome(verifier, call, reference.sha256, blobs[-1:], "chat") == "EG706"
    for service, entry, expected in (("embed", own, "EG609"), ("chat", {}, "EG609")):
        part = damage.compact({"_type": services.PART_TYPE, "services": {"chat": entry}})
        parts = {services.part_letter(service): canonical.digest(part)}
        index = damage.compact({"_type": services.INDEX_TYPE, "parts": parts})
        assert outcome(verifier, call, canonical.digest(index), [index, part], service) == expected
