"""Changes to a real proof, each of which must break one link."""

import base64
import json
import re

from sidecar.audit.format import checkpoints
from sidecar.core.log import checkpoint, note
from tests.audit.journals import SIGNER


def _flip(encoded):
    raw = bytearray(base64.b64decode(encoded))
    raw[-9] ^= 1
    return base64.b64encode(raw).decode()


def _record(proof):
    proof["record"] = proof["record"].replace('"decision":"deny"', '"decision":"permit"')


def _signature_line(number):
    def forge(proof):
        line = re.findall("— .* (.*)", proof["proof"])[number]
        proof["proof"] = proof["proof"].replace(line, _flip(line))

    return forge


def _checkpoint_of_another_key(proof):
    path, signed = proof["proof"].split("\n\n", 1)
    unsigned = checkpoint.parse(note.unverified_text(signed.encode()))
    proof["proof"] = f"{path}\n\n{checkpoints.sign_checkpoint(unsigned, SIGNER)}"


def _no_cosignature(proof):
    proof["proof"] = re.sub("— .*\n$", "", proof["proof"])


def _envelope(name, change):
    def forge(proof):
        sealed = json.loads(proof["grounds"][name])
        sealed["signatures"] = [change(one) for one in sealed["signatures"][:1]]
        proof["grounds"][name] = json.dumps(sealed, separators=(",", ":"), sort_keys=True)

    return forge


def _wrong(signature):
    return {**signature, "sig": _flip(signature["sig"])}


def _unknown(signature):
    return {**signature, "keyid": SIGNER.key_id}


# The link that breaks, and the change.
FORGERIES = (
    ("tree", _record),
    ("checkpoint", _signature_line(0)),
    ("checkpoint", _checkpoint_of_another_key),
    ("witnesses", _signature_line(1)),
    ("witnesses", _no_cosignature),
    ("beat", _envelope("beat", _wrong)),
    ("beat", _envelope("beat", _unknown)),
    ("epoch", _envelope("epoch", _wrong)),
    ("epoch", _envelope("epoch", _unknown)),
)


def forged(text, forge):
    proof = json.loads(text)
    forge(proof)
    return json.dumps(proof, indent=2)
