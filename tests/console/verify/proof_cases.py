"""Sound and damaged proofs. Each function yields a `Case` with the link at which it must fail."""

import base64
import json
from dataclasses import replace

from sidecar.core import canonical
from sidecar.core.log import merkle, note
from sidecar.core.log.note import NoteKey
from sidecar.core.objects.trust import Role
from tests.console.verify import damage, logs
from tests.console.verify.command import Case
from tests.console.verify.damage import b64, sample
from tests.console.verify.logs import LOG_KEY, LOG_SIGNER, ORIGIN, WITNESSES
from tests.support import builders, rotation, saved_forms

STRANGERS = rotation.other_keys(Role.LOG, 2)
ANYWHERE = "- record tree checkpoint key witnesses trust epoch policy beat"
MORE_FORMS = {
    "utf-32": lambda text: text.encode("utf-32"),
    "utf-32-be": lambda text: f"\ufeff{text}".encode("utf-32-be"),
    "utf-16-le": lambda text: text.encode("utf-16-le"),
    "utf-16-be with a mark": lambda text: f"\ufeff{text}".encode("utf-16-be"),
    "two marks": lambda text: f"\ufeff\ufeff{text}".encode(),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    "rare spaces": lambda text: f"\x1c\x85{text}\u3000".encode(),
}
BAD_FORMS = {
    "half a letter": lambda text: text.encode("utf-16") + b" ",
    "half a pair": lambda text: f"{text}\ud800".encode("utf-16", "surrogatepass"),
    "a pair in utf-32": lambda text: f"{text}\ud83d\ude00".encode("utf-32", "surrogatepass"),
    "mark at the end": lambda text: f"{text}\ufeff".encode(),
    "empty": lambda _: b"",
}


def to_file(bundle):
    text = json.dumps(bundle, ensure_ascii=False, separators=(",", ":"), sort_keys=True)
    return f"{text}\n".encode(errors="surrogateescape")


def receipt_of(bundle):
    origin = bundle["proof"].split("\n\n")[1].split("\n")[0]
    line = bundle["record"].encode()
    return f"{origin} {json.loads(line)['seq']} {b64(merkle.leaf_hash(line))}"


class Proof:
    """A sound proof with everything that verifies it, from which the cases are derived."""

    def __init__(self, bundle, trust, key=LOG_KEY):
        self.bundle, self.line = bundle, bundle["record"].encode()
        self.sound = Case("sound", "-", to_file(bundle), f"{key}\n".encode(), trust)

    def case(self, name, at, bundle=None, **changes):
        changes = {"file": to_file(bundle or self.bundle), **changes}
        return replace(self.sound, name=name, at=at, **changes)

    def with_text(self, name, at, text, **changes):
        return self.case(name, at, {**self.bundle, "proof": text}, **changes)

    def with_grounds(self, **changes):
        return {**self.bundle, "grounds": {**self.bundle["grounds"], **changes}}

    def plain(self, name, at, raw=None):
        raw = self.bundle["proof"].encode() if raw is None else raw
        return self.case(f".tlog-proof, {name}", at, file=raw, record=self.bundle["record"])


def sound(proof):
    yield proof.sound
    yield proof.case("without trust", "-", trust=None, receipt=f" {receipt_of(proof.bundle)}\r")
    yield proof.plain("sound", "-")


def files(proof, policy, routes):
    """Add a policy and a route table, as `proof get --with-policy` does."""
    both = {"policy": policy.decode(), "routes": routes.decode()}
    yield proof.case("with files", "-", proof.with_grounds(**both))
    for name, at in (("policy", "record"), ("routes", "policy")):
        for other in ("", f"{both[name]} "):
            changed = proof.with_grounds(**{**both, name: other})
            yield proof.case(f"other {name}", at, changed)
            yield proof.case(f"{name}, no trust", at.replace("policy", "-"), changed, trust=None)


def any_byte(proof, draw, count):
    for name, raw in damage.single_bytes(proof.sound.file, draw, count):
        yield proof.case(f"file {name}", ANYWHERE, file=raw)
    for name, raw in damage.single_bytes(proof.bundle["proof"].encode(), draw, count):
        yield proof.plain(name, "- record tree checkpoint key witnesses", raw)
    for name, raw in damage.single_bytes(proof.line, draw, count):
        changed = {**proof.bundle, "record": raw.decode(errors="surrogateescape")}
        yield proof.case(f"record {name}", "record tree", changed)


def inputs(proof, draw):
    other_key = str(NoteKey(ORIGIN, STRANGERS[0].public))
    witnesses = [str(logs.witness_key(signer)) for signer in WITNESSES]
    yield proof.case("no key", "key", key=None)
    yield proof.case("other log", "key", key=str(NoteKey("other", LOG_SIGNER.public)).encode())
    yield proof.case("other key", "checkpoint", key=other_key.encode())
    yield proof.case("the last key counts", "-", key=f"{other_key}\n\n{LOG_KEY}".encode())
    yield proof.case("the first does not", "checkpoint", key=f"{LOG_KEY}\n{other_key}".encode())
    yield proof.case("key of a witness", "key", key=witnesses[0].encode())
    yield proof.case("two witnesses", "-", witnesses=witnesses[:2])
    yield proof.case("one witness twice", "-", witnesses=witnesses[:1] * 2, trust=None)
    yield proof.case("a witness is missing", "witnesses", witnesses=witnesses)
    yield proof.case("log as witness", "witnesses", witnesses=[LOG_KEY])
    receipt = receipt_of(proof.bundle)
    for wrong in ("", f"x{receipt}", receipt[:-1], receipt.replace(" ", " 1", 1)):
        yield proof.case(f"receipt {wrong}", "leaf", receipt=wrong)
    for name, raw in damage.single_bytes(LOG_KEY.encode(), draw, 5):
        yield proof.case(f"key {name}", "- key", key=raw)
    for name, raw in damage.single_bytes(proof.sound.trust, draw, 5):
        yield proof.case(f"trust {name}", "trust", trust=raw)
    yield proof.case("other fleet", "trust", trust=builders.trust_bytes(domain="other"))


def saved_files(proof):
    for forms, is_valid in ((saved_forms.JSON | MORE_FORMS, True), (BAD_FORMS, False)):
        for name, save in forms.items():
            for field, link in (("file", "record"), ("trust", "trust"), ("key", "key")):
                if field != "key" or name not in ("indented", "reordered"):
                    raw = save(getattr(proof.sound, field).decode())
                    yield proof.case(f"{field} {name}", "-" if is_valid else link, **{field: raw})
    for name in ("byte order mark", "crlf", "utf-16 without a mark"):
        yield proof.plain(name, "-", saved_forms.TEXT[name](proof.bundle["proof"]))
    for name, raw in damage.spellings(proof.sound.file.strip()):
        yield proof.case(f"file with {name}", "record" if "key" in name else "- record", file=raw)


def records(proof, draw):
    for name, line in damage.fields(proof.line, draw):
        yield proof.case(name, "record tree", {**proof.bundle, "record": line.decode()})
    for name, line in [*damage.fields(proof.line, draw, 1), *damage.spellings(proof.line)]:
        at = "- record trust epoch policy beat"
        yield proof.case(f"{name}, signed", at, logs.signed_again(proof.bundle, line))


def forged_records(proof):
    """Records that the key of the log has signed, each of which breaks at most one rule."""
    record = json.loads(proof.line)
    nested = [json.loads("[" * depth + "]" * depth) for depth in (14, 15)]
    start = {name: record[name] for name in ("boot", "inst", "prev", "seq", "ts", "v")}
    optional = {
        "annotations": {"10": "a", "9": "b", "constructor": "\0\b\x1f\x7f"}, "clause": "c",
        "headers": {"__proto__": "x"}, "rollout": "within", "tenant_h": "t",
    }  # fmt: skip
    for at, changes in (
        ("-", optional), ("-", {"ts": record["ts"] + 4000}), ("-", {"beat": None, "epoch": None}),
        ("-", {"trust_v": 9}), ("record", {"v": True}), ("record", {"inst": f"{ORIGIN}-2"}),
        ("record", {"decision_id": "0-0"}), ("record", {"headers": {"A": ""}}),
        ("record", {"path": "x" * 60_000}), ("policy", {"policy_sha": None}),
        ("epoch", {"epoch": {**record["epoch"], "seq": 2}}),
        ("epoch", {"epoch": {**record["epoch"], "sha": "0" * 64}}),
        *(("beat", {"beat": {**record["beat"], key: value}})
          for key, value in (("seq", 2), ("sha", "0" * 64), ("issuer", "0" * 64))),
    ):  # fmt: skip
        line = damage.compact(record | changes)
        yield proof.case(f"forged {changes}"[:99], at, logs.signed_again(proof.bundle, line))
    for at, detail in (
        ("-", {"x": nested[0], "__proto__": {"a": 1 - 2**53}}), ("record", {"x": nested[1]}),
        ("record", {"x": 2**53}), ("record", {"x": 0.5}), ("record", {"é": 1}),
    ):  # fmt: skip
        line = damage.compact({**start, "type": "start", "detail": detail})
        yield proof.case(f"detail {detail}", at, logs.signed_again(proof.bundle, line))
    for at, seq, index in (("-", 2**53 - 1, 2**53 - 1), ("record", 2**53 - 1, 2**53)):
        line = damage.compact({**start, "type": "start", "detail": {}, "seq": seq})
        yield proof.case(f"index {index}", at, logs.signed_again(proof.bundle, line, index))
    for at, size in (("tree", record["seq"]), ("tree", 2**63 - 1), ("checkpoint", 2**63)):
        yield proof.case(f"size {size}", at, logs.signed_again(proof.bundle, proof.line, size=size))


def paths(proof):
    head, signed = proof.bundle["proof"].split("\n\n", 1)
    first, index, *hashes = head.split("\n")
    changes = [
        ("-", ["extra AAAA", index, *hashes]), ("tree", ["extra é", index, *hashes]),
        ("tree", ["extra ", "extra ", index, *hashes]), ("record", [f"{index}0", *hashes]),
        ("tree", [index.replace(" ", " 0"), *hashes]), ("tree", hashes),
        ("tree", [index, *hashes[:-1]]), ("tree", [index, *hashes, hashes[0]]),
        ("tree", [index, *hashes[::-1]]), ("tree", [index, *hashes[:1] * 64]),
        ("tree", [index, hashes[0].rstrip("="), *hashes[1:]]),
        *(("tree", [index, *hashes[:at], b64(bytes(32)), *hashes[at + 1 :]])
          for at in range(len(hashes))),
    ]  # fmt: skip
    for at, lines in changes:
        yield proof.with_text(f"path {lines}", at, "\n".join([first, *lines, "", signed]))


def notes(proof):
    """Damage the checkpoint and its signatures. The trust document needs two of three witnesses."""
    head, text, block = proof.bundle["proof"].split("\n\n")
    text, (own, one, two) = f"{text}\n", block.splitlines(keepends=True)
    origin, size, root = text.split()

    def having(name, at, *lines, text=text):
        return proof.with_text(name, at, f"{head}\n\n{text}\n{''.join(lines)}")

    for at, line, others in (("checkpoint", own, [one, two]), ("witnesses", two, [own, one])):
        _, name, encoded = line.split()
        blob = base64.b64decode(encoded)
        yield having(f"{name} missing", at, *others)
        for how, bad in damage.bad_signatures(blob[-64:]):
            damaged = note.signature_line(name, blob[:-64] + bad)
            yield having(f"{name} {how}", at, damaged, *others)
            yield having(f"{name} also {how}", at, line, damaged, *others)
    key = NoteKey(ORIGIN, LOG_SIGNER.public)
    neutral = key.id + damage.neutral_signature(LOG_SIGNER, text.encode())
    yield having("neutral R", "checkpoint", note.signature_line(ORIGIN, neutral), one, two)
    weak = NoteKey(ORIGIN, damage.NEUTRAL)
    forged = note.signature_line(ORIGIN, weak.id + damage.keyless_signature())
    yield replace(having("weak key", "checkpoint", forged, one, two), key=str(weak).encode())
    yield having("a witness twice", "witnesses", own, one, one)
    yield having("under two names", "witnesses", own, one, logs.cosign(text, WITNESSES[0], "b"))
    yield having("unknown witness", "witnesses", own, one, logs.cosign(text, STRANGERS[0]))
    end_s = logs.WITNESS_END_MS // 1000
    for at, time_s in (("-", end_s - 1), ("witnesses", end_s), ("witnesses", 2**63)):
        yield having(f"at {time_s}", at, own, one, logs.cosign(text, WITNESSES[1], time_s=time_s))
    for at, count in (("-", 13), ("checkpoint", 14)):
        yield having(f"{count} more lines", at, own, one, two, "— x AAAAAAA=\n" * count)
    for at, name in (("-", "a\ufeff"), *(("checkpoint", f"a{c}") for c in "\x85\u2028+\t\x01")):
        yield having(f"name {name!r}", at, own, one, two, f"— {name} AAAAAAA=\n")
    for line in ("— x AAAAAA==\n", "- x AAAAAAA=\n", "— x AAAAAAB=\n", "\n", "— x AAAAAAA="):
        yield having(f"line {line!r}", "checkpoint", own, one, two, line)
    for at, lines in (
        ("key", ["other", size, root]), ("checkpoint", [origin, f"{size}0", root]),
        ("checkpoint", [origin, size, b64(bytes(32))]),
    ):  # fmt: skip
        yield having(f"text {lines}", at, own, one, two, text="\n".join([*lines, ""]))
    for other in (f"{text}more\n", text.replace(f"\n{size}\n", f"\n0{size}\n")):
        signed = note.signature_line(ORIGIN, key.id + LOG_SIGNER.sign(other.encode()))
        yield having(f"signed text {other!r}", "checkpoint", signed, text=other)


def grounds(proof, fleet, draw, count):
    for name, keys in (("epoch", fleet.epoch_keys), ("beat", fleet.beat_keys)):
        raw = getattr(fleet, name)
        yield proof.case(f"no {name}", "-", proof.with_grounds(**{name: None}))
        for other in ("", fleet.chain[0].raw.decode()):
            yield proof.case(f"other {name}", name, proof.with_grounds(**{name: other}))
        for how, bad in sample(draw, damage.envelopes(raw, keys, STRANGERS, draw, 3), count):
            changed = proof.with_grounds(**{name: bad.decode(errors="surrogateescape")})
            is_enough = "more signatures" in how or ("also as" in how and len(keys) == 1)
            at = f"- {name}" if is_enough else f"{name} record"
            yield proof.case(f"{name} {how}", at, changed)
        for how, payload in sample(draw, damage.fields(damage.payload_of(raw), draw, 1), count):
            yield _named_by_record(proof, name, how, damage.with_payload(raw, payload, keys))
        other = damage.payload_of(raw).replace(b'"domain":"test"', b'"domain":"other"')
        case = _named_by_record(proof, name, "domain", damage.with_payload(raw, other, keys))
        yield replace(case, at=name)
    other = builders.beat_body(fleet.chain[-1], builders.make_epoch(fleet.chain[0], reason="other"))
    body = json.loads(canonical.dump(other)) | {"issuer": fleet.beat_keys[0].key_id}
    raw = damage.with_payload(fleet.beat, damage.compact(body), fleet.beat_keys)
    yield replace(_named_by_record(proof, "beat", "of another epoch", raw), at="beat")


def _named_by_record(proof, name, how, raw):
    record = json.loads(proof.line)
    record[name]["sha"] = canonical.digest(damage.payload_of(raw))
    changes = {name: raw.decode()} | ({"beat": None} if name == "epoch" else {})
    bundle = logs.signed_again(proof.with_grounds(**changes), damage.compact(record))
    return proof.case(f"{name} {how}, named by the record", f"- {name} policy", bundle)


def chains(proof, fleet, draw):
    """Damage the chain of a fleet that has replaced its epoch keys, and then its beat key."""
    raws = proof.bundle["grounds"]["trust"]
    for at, kept in (("-", [1, 2]), ("trust", [0, 2]), ("trust", [2, 1]), ("beat", [0, 1])):
        yield proof.case(f"chain {kept}", at, proof.with_grounds(trust=[raws[n] for n in kept]))
    yield proof.case("no chain", "epoch", proof.with_grounds(trust=[]))
    for trust in fleet.chain:
        yield proof.case(f"from version {trust.version}", "-", trust=trust.raw)
        damaged = damage.envelopes(trust.raw, logs.ROOTS, STRANGERS, draw, 3)
        for how, bad in sample(draw, damaged, 8):
            changed = [*raws]
            changed[trust.version - 1] = bad.decode(errors="surrogateescape")
            at = "- record trust epoch beat"
            yield proof.case(f"trust {trust.version} {how}", at, proof.with_grounds(trust=changed))


def entries(proof):
    blobs = proof.bundle["grounds"]["services"]
    without = {key: value for key, value in proof.bundle["grounds"].items() if key != "services"}
    yield proof.case("no index", "-", {**proof.bundle, "grounds": without})
    yield proof.case("empty index", "policy", proof.with_grounds(services=[]))
    yield proof.case("only the index", "policy", proof.with_grounds(services=blobs[-1:]))
    for at, blob in enumerate(blobs):
        changed = [*blobs[:at], blob.replace("v1", "v2", 1), *blobs[at + 1 :]]
        yield proof.case(f"blob {at}", "- policy", proof.with_grounds(services=changed))
