"""The first part of `verify.py`: output, signatures, Merkle trees and the formats of the files."""
# ruff: noqa: TC003 (a block of imports would not survive the joining of the parts)

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
import tempfile
from base64 import b64decode
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from typing import Any

OK, UNCHECKED, FAILED = "ok", "not checked", "FAILED"
BAD_INPUT = (OSError, ValueError, LookupError, TypeError, AttributeError, RecursionError)
FOLDER = Path(__file__).resolve().parent
results: Counter[str] = Counter()


def say(result: str, text: str) -> None:
    """Print a result, without control characters from the files."""
    results[result] += 1
    line = "".join(letter if letter.isprintable() else "?" for letter in f"{result:12} {text}")
    sys.stdout.buffer.write(line.encode() + b"\n")
    sys.stdout.flush()


def require(condition: object, problem: str) -> None:
    """End the current check unless a condition holds."""
    if not condition:
        raise ValueError(problem)


@contextmanager
def checking(what: object, *, is_relevant: bool = True) -> Iterator[None]:
    """Report the failure of one check, and go on with the next."""
    try:
        yield
    except BAD_INPUT as error:
        why = error if isinstance(error, (OSError, ValueError)) else f"malformed ({error!r})"
        say(FAILED if is_relevant else UNCHECKED, f"{what}: {why}".replace(f"{FOLDER}/", ""))


def sha256(data: bytes) -> bytes:
    """Return a SHA-256 digest."""
    return hashlib.sha256(data).digest()


@lru_cache(maxsize=16)  # all proofs of a log contain the same checkpoint
def is_signed(public: bytes, message: bytes, signature: bytes) -> bool:
    """Return whether openssl accepts an Ed25519 signature."""
    key = bytes.fromhex("302a300506032b6570032100") + public  # RFC 8410
    command = "openssl pkeyutl -verify -pubin -keyform DER -inkey key -rawin -in text -sigfile sig"
    with tempfile.TemporaryDirectory() as work:
        for name, content in (("key", key), ("text", message), ("sig", signature)):
            Path(work, name).write_bytes(content)
        done = subprocess.run(command.split(), cwd=work, capture_output=True, check=False)  # noqa: S603
    return done.returncode == 0


def can_verify_signatures() -> bool:
    """Return whether openssl accepts test 2 of RFC 8032, and refuses it for another message."""
    public = bytes.fromhex("3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c")
    signature = bytes.fromhex(
        "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da"
        "085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00"
    )
    with suppress(OSError):
        return is_signed(public, b"r", signature) and not is_signed(public, b"s", signature)
    return False


def parse_keys(text: str) -> dict[str, bytes]:
    """Return the keys in a text of words in the form NAME+ID+BASE64, by the name of their log."""
    return {name: b64decode(key)[1:] for name, _, key in (w.split("+", 2) for w in text.split())}


def read_keys(file: Path) -> dict[str, bytes]:
    """Return the keys in a file that an editor or a shell has saved."""
    raw = file.read_bytes()
    return parse_keys(raw.decode(json.detect_encoding(raw)))


def open_checkpoint(note: bytes, public: bytes) -> tuple[int, bytes]:
    """Return the size and the root in a checkpoint that this key has signed (C2SP signed-note)."""
    origin, size, root, _, *lines = note.splitlines()
    text, key_id = b"\n".join([origin, size, root, b""]), sha256(origin + b"\n\x01" + public)[:4]
    blobs = [b64decode(line.split()[2]) for line in lines]
    is_valid = any(blob[:4] == key_id and is_signed(public, text, blob[4:]) for blob in blobs)
    require(is_valid, "the key of the log has not signed the checkpoint")
    return int(size), b64decode(root)


def root_of(subtrees: list[bytes]) -> bytes:
    """Return the Merkle root over complete subtrees, the largest first (RFC 6962)."""
    if len(subtrees) <= 1:
        return subtrees[0] if subtrees else sha256(b"")
    return sha256(b"\x01" + subtrees[0] + root_of(subtrees[1:]))


def proved_root(leaf: bytes, index: int, size: int, siblings: list[bytes]) -> bytes:
    """Return the root to which an inclusion proof leads (RFC 6962)."""
    if size == 1:
        require(index == 0 and not siblings, "the proof does not fit the size of the log")
        return leaf
    half = 1 << (size - 1).bit_length() - 1
    if index < half:
        return root_of([proved_root(leaf, index, half, siblings[:-1]), siblings[-1]])
    return root_of([siblings[-1], proved_root(leaf, index - half, size - half, siblings[:-1])])


class Envelope:
    """A signed object (DSSE). Its `body` counts only after `signers` has confirmed it."""

    def __init__(self, file: Path) -> None:
        fields = json.loads(file.read_bytes())
        self.file, self.type, payload = file, fields["payloadType"], b64decode(fields["payload"])
        self.digest, self.body = sha256(payload).hex(), json.loads(payload)
        self.signatures = {one["keyid"]: b64decode(one["sig"]) for one in fields["signatures"]}
        self.message = f"DSSEv1 {len(self.type)} {self.type} {len(payload)} ".encode() + payload

    def is_signed_by(self, key_id: str, public: bytes) -> bool:
        """Return whether one key has signed."""
        signature = self.signatures.get(key_id)
        return signature is not None and is_signed(public, self.message, signature)

    def signers(self, trust: dict[str, Any], role: str, at_ms: int) -> list[str]:
        """Return the keys of a role that have signed; none if they are below its threshold."""
        found, revoked = {}, [one["keyid"] for one in trust["revoked"]]
        for key_id in trust["roles"][role]["keyids"]:
            key = trust["keys"][key_id]
            if key_id in revoked or (key["not_after"] is not None and at_ms >= key["not_after"]):
                continue
            if self.is_signed_by(key_id, bytes.fromhex(key["public"])):
                found[key["public"]] = f"{key.get('holder', 'key')} ({key_id[:16]})"
        return sorted(found.values()) if len(found) >= trust["roles"][role]["threshold"] else []

    def follows(self, earlier: Envelope) -> bool:
        """Return whether this is the next trust document, signed by the root keys of both."""
        old, new = earlier.body, self.body
        return (
            (new["prev_sha256"], new["version"] - 1) == (earlier.digest, old["version"])
            and new["domain"] == old["domain"] and new["issued_at"] >= old["issued_at"]
            and all(self.signers(trust, "root", new["issued_at"]) for trust in (old, new))
        )  # fmt: skip


class Log:
    """One folder with a log: an export (C2SP tlog-tiles), or a copy of a journal."""

    def __init__(self, folder: Path) -> None:
        self.folder, base = folder, folder / "base"
        self.note = (folder / "checkpoint").read_bytes()
        origin, size, *_ = self.note.decode().split("\n")
        self.origin, self.signed = origin, int(size)
        unpruned: Any = {"size": 0, "prev": "0" * 64, "subtrees": [], "segment": 0}
        self.base = json.loads(base.read_bytes()) if base.exists() else unpruned
        self.size, self.is_signed = self.base["size"], False

    def bundle(self, number: int) -> Path:
        """Return the path of a full bundle of 256 records, such as tile/entries/x001/234."""
        *upper, last = (group.zfill(3) for group in f"{number:,}".split(","))
        return self.folder.joinpath("tile/entries", *(f"x{group}" for group in upper), last)

    def lines(self) -> Iterator[bytes]:
        """Yield the records."""
        segments = sorted(self.folder.glob("[0-9]" * 8 + ".jsonl"))
        for path in (path for path in segments if int(path.stem) >= self.base["segment"]):
            with path.open("rb") as file:
                yield from (line[:-1] for line in file if line.endswith(b"\n"))
        for first in range(0, 0 if segments else self.signed, 256):
            width, full = min(256, self.signed - first), self.bundle(first // 256)
            raw, at = (full if full.is_file() else Path(f"{full}.p/{width}")).read_bytes(), 0
            for _ in range(width):
                start, at = at + 2, at + 2 + int.from_bytes(raw[at : at + 2], "big")
                yield raw[start:at]

    def records(self, roots: dict[int, set[bytes]]) -> Iterator[Any]:
        """Yield all readable records; then fail unless they match all signed roots, by size."""
        base, faults = self.base, []
        prev, subtrees = base["prev"], [bytes.fromhex(one) for one in base["subtrees"]]
        pruning = {"size": self.size, "prev": prev, "root": root_of(subtrees).hex()}
        for line in self.lines():
            index, record = self.size, None
            with suppress(ValueError):
                record = json.loads(line)
            if not isinstance(record, dict) or record["seq"] != index:
                faults.append(f"record {index} was changed, removed or moved")
            elif record["prev"] != prev:
                link = f"record {index - 1} was changed, or the link to it in record {index}"
                faults.append(link if index else "record 0 was changed")
            elif index == base.get("record") and not (
                record["type"] == "prune" and pruning.items() <= record["detail"].items()
            ):
                faults.append(f"record {index} does not confirm that records were pruned")
            yield from [record] if isinstance(record, dict) else []
            prev, self.size = sha256(line).hex(), index + 1
            subtrees.append(sha256(b"\x00" + line))
            while index & 1:  # the new leaf completes a subtree
                subtrees[-2:], index = [sha256(b"\x01" + subtrees[-2] + subtrees[-1])], index >> 1
            if self.size in roots and roots[self.size] != {root_of(subtrees)}:
                faults.append(f"the first {self.size} records do not match a signed checkpoint")
            del faults[1:]
        require(not faults, "".join(faults))
        require(self.size >= self.signed, f"it ends after {self.size} of {self.signed} records")
        is_confirmed = not base["size"] or base["size"] <= base["record"] < self.signed
        require(is_confirmed, "no signed record confirms that records were pruned")


class Proof:
    """A record with the proof that its log contains it (C2SP tlog-proof)."""

    def __init__(self, file: Path) -> None:
        fields = json.loads(file.read_bytes())
        head, _, self.note = fields["proof"].encode().partition(b"\n\n")
        _, index, *hashes = head.split(b"\n")
        self.record, self.origin = fields["record"].encode(), self.note.decode().split("\n")[0]
        self.index, self.siblings = int(index.split()[1]), [b64decode(one) for one in hashes]

    def verify(self, public: bytes, roots: dict[int, set[bytes]]) -> None:
        """Fail unless the key has signed a root over the record that agrees with other `roots`."""
        size, root = open_checkpoint(self.note, public)
        proved = proved_root(sha256(b"\x00" + self.record), self.index, size, self.siblings)
        require(proved == root, "the record does not match the signed checkpoint")
        require(roots.get(size, {root}) == {root}, "its checkpoint contradicts a list of instances")
