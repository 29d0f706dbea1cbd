"""Ways to damage JSON, envelopes and bytes. Each function yields pairs of a name and a result."""

import base64
import copy
import hashlib
import json
import os

from nacl import bindings

from sidecar.core import envelope
from sidecar.runtime.host.signer import sign

# How many times more cases to compare: `MUTATIONS=30 pytest tests/console/verify`.
SCALE = int(os.environ.get("MUTATIONS", "1"))
GROUP_ORDER = 2**252 + 27742317777372353535851937790883648493
NEUTRAL = (1).to_bytes(32, "little")
_ABSENT = object()
_ANY = (_ABSENT, None, True, 1, "", [], {}, [None], ["x"], {"x": "x"}, {"constructor": 1})
_NUMBERS = (0, -1, 10, 11, 15, 16, 17, 99, 4097, 60_001, 100_001, 2**20 + 1, 86_400_001, 2**53 - 1)
_TEXTS = ("0" * 64, "0" * 32, "a" * 63, "\U0001f600" * 512, "x" * 513, "constructor", "\x7f\u2028")


def compact(value):
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), sort_keys=True).encode()


def sample(draw, cases, count):
    """Return `count` of the cases, or more with `MUTATIONS`."""
    cases = list(cases)
    return draw.sample(cases, min(len(cases), count * SCALE))


def _paths(value, path=()):
    if isinstance(value, dict | list):
        for key in value if isinstance(value, dict) else range(len(value)):
            yield (*path, key), value[key]
            yield from _paths(value[key], (*path, key))


def _nearby(value):
    """Return values of the same type, the first of which is probably valid as well."""
    if isinstance(value, bool):
        return [not value]
    if isinstance(value, int):
        return [value + 1, value - 1, str(value), 2**53, -(2**53), *_NUMBERS]
    if isinstance(value, str):
        other = value[:-1] + ("1" if value.endswith("0") else "0")
        return [other, value.upper(), f"{value}\n", f"{value}0", value[1:], *_TEXTS]
    if isinstance(value, list):
        return [value[1:], value[::-1], value + value[:1]]
    if isinstance(value, dict):
        return [{**value, key: next(iter(value.values()), 1)} for key in ("x", "__proto__", "é")]
    return ["0" * 64, 0, "0" * 32]


def _replaced(value, path, new):
    parent = value = copy.deepcopy(value)
    for key in path[:-1]:
        parent = parent[key]
    if new is _ABSENT:
        del parent[path[-1]]
    else:
        parent[path[-1]] = new
    return compact(value)


def fields(raw, draw, count=0):
    """Change each field of a JSON object: to a similar value, or else to `count` random values."""
    value = json.loads(raw)
    for path, old in _paths(value):
        choices = sample(draw, [*_nearby(old), *_ANY], count) if count else _nearby(old)[:1]
        for new in choices:
            name = f"{'.'.join(map(str, path))} = {'absent' if new is _ABSENT else repr(new)[:40]}"
            if (changed := _replaced(value, path, new)) != raw:
                yield name, changed


def spellings(raw):
    """Write JSON in ways that are not canonical, or add keys that JavaScript treats specially."""
    value = json.loads(raw)
    first = next(iter(value))
    yield "repeated key", b"{" + compact({first: value[first]})[1:-1] + b"," + raw[1:]
    yield "repeated key with another value", b'{"%b":0,' % first.encode() + raw[1:]
    yield "repeated escaped key", b'{"\\u%04x%b":0,' % (ord(first[0]), first[1:].encode()) + raw[1:]
    yield "other order", json.dumps(dict(reversed(value.items())), separators=(",", ":")).encode()
    yield "white space", raw.replace(b":", b": ", 1)
    yield "line end", raw + b"\n"
    yield "byte order mark", b"\xef\xbb\xbf" + raw
    yield "needless escape", raw.replace(b"e", b"\\u0065", 1)
    for key in ("__proto__", "constructor", "toString", "zz?"):
        yield f"key {key}", compact({**value, key: {}})
    for other in (b"", b"null", b"[]", b'"x"', b"[" * 100_000 + b"]" * 100_000):
        yield f"only {other[:4]}", other
    for path, old in _paths(value):
        marked = _replaced(value, path, "@mark@") if path[-1] in ("seq", "reason", "path") else b""
        if marked and isinstance(old, int):
            texts = (b"%d.0" % old, b"%de0" % old, b"0%d" % old, b"-0", b"9007199254740993", b"NaN")
        else:
            texts = (
                b'"\xff"',
                b'"\xc0\xaf"',
                b'"\xed\xa0\x80"',
                b'"\\ud800"',
                b'"\\/"',
                b'"\\u001F"',
            )
        for text in texts if marked else ():
            yield f"{path[-1]} as {text}", marked.replace(b'"@mark@"', text)


def single_bytes(raw, draw, count):
    """Change, remove or insert one byte."""
    for _ in range(count * SCALE):
        at = draw.randrange(len(raw))
        flipped = bytes([raw[at] ^ 1 << draw.randrange(8)])
        new = draw.choice([flipped, flipped, b"", bytes([draw.choice(b'\n\r "0=+\0'), raw[at]])])
        yield f"byte {at} to {new}", raw[:at] + new + raw[at + 1 :]


def b64(raw):
    return base64.b64encode(raw).decode()


def bad_signatures(signature):
    """Damage 64 bytes. The second case satisfies the equation of Ed25519, but is not canonical."""
    yield "flipped", bytes([signature[0] ^ 1]) + signature[1:]
    raised = int.from_bytes(signature[32:], "little") + GROUP_ORDER
    yield "S plus the group order", signature[:32] + raised.to_bytes(32, "little")
    yield "short", signature[:-1]
    yield "long", signature + b"\0"


def neutral_signature(key, message):
    """Sign with an R of small order. This satisfies the equation, but libsodium refuses it."""
    secret = int.from_bytes(hashlib.sha512(bytes(key._key)).digest()[:32], "little")
    scalar = secret & (2**254 - 8) | 2**254
    challenge = int.from_bytes(hashlib.sha512(NEUTRAL + key.public + message).digest(), "little")
    return NEUTRAL + (challenge * scalar % GROUP_ORDER).to_bytes(32, "little")


def keyless_signature(number=1):
    """Return R and S with R = [S]B, which WebCrypto may accept for a key of small order."""
    scalar = number.to_bytes(32, "little")
    return bindings.crypto_scalarmult_ed25519_base_noclamp(scalar) + scalar


def signatures(raw, keys, strangers):
    """Damage the envelope around an unchanged payload that `keys` have signed."""
    wire = json.loads(raw)
    entries, kind, payload = wire["signatures"], wire["payloadType"], payload_of(raw)

    def having(*changed, **other):
        return compact({**wire, "signatures": list(changed), **other})

    for at, entry in enumerate(entries):
        rest, signature = entries[:at] + entries[at + 1 :], base64.b64decode(entry["sig"])
        yield f"signature {at} missing", having(*rest)
        yield f"signature {at} twice", having(entry, entry)
        for name, bad in bad_signatures(signature):
            yield f"signature {at} {name}", having(*rest, {**entry, "sig": b64(bad)})
    first, *rest = entries
    for name in (entries[-1]["keyid"].upper(), "__proto__", "constructor"):
        yield f"one signature also as {name[:12]}", having(first, {**first, "keyid": name})
    if rest:
        yield "one signature for all keys", having(*({**e, "sig": first["sig"]} for e in entries))
    stray = first["sig"][:-3] + chr(ord(first["sig"][-3]) + 1) + "=="
    for text in (first["sig"].rstrip("="), first["sig"] + "\n", " " + first["sig"], stray):
        yield f"base64 {text[-4:]!r}", having({**first, "sig": text}, *rest)
    for count in (16 - len(entries), 17 - len(entries)):
        junk = [{"keyid": str(number), "sig": ""} for number in range(count)]
        yield f"{count} more signatures", having(*junk, *entries)
    yield "other type", having(*entries, payloadType="application/json")
    yield "signed as another type", sign("application/json", payload, *keys)
    yield "signed by other keys", sign(kind, payload, *strangers)
    for name, make in (
        ("without its type", lambda key: key.sign(payload)),
        ("with a neutral R", lambda key: neutral_signature(key, envelope.pae(kind, payload))),
    ):
        made = {key.key_id: make(key) for key in keys}
        yield f"signed {name}", envelope.assemble(kind, payload, made)


def payload_of(raw):
    return base64.b64decode(json.loads(raw)["payload"])


def with_payload(raw, payload, keys=()):
    """Replace the payload of an envelope, and sign it again if keys are given."""
    wire = json.loads(raw)
    if keys:
        return sign(wire["payloadType"], payload, *keys)
    return compact({**wire, "payload": b64(payload)})


def envelopes(raw, keys, strangers, draw, count):
    """Damage an envelope in all ways. Most payloads are signed again, so that they are parsed."""
    payload = payload_of(raw)
    yield from signatures(raw, keys, strangers)
    yield from single_bytes(raw, draw, count)
    yield from sample(draw, spellings(raw), 3)
    for name, changed in sample(draw, fields(payload, draw), 3):
        yield f"{name}, not signed", with_payload(raw, changed)
    changes = [*fields(payload, draw, 1), *spellings(payload), *single_bytes(payload, draw, count)]
    for name, changed in changes:
        yield f"{name}, signed", with_payload(raw, changed, keys)
