"""Verifies the audit report in this folder without Epochgate. See VERIFY.md."""

from __future__ import annotations

import argparse
import hashlib
import json
import re
import subprocess
import sys
import tempfile
from base64 import b64decode
from collections import Counter, defaultdict
from collections.abc import Iterator  # noqa: TC003
from contextlib import contextmanager, suppress
from datetime import date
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
            and new["domain"] == old["domain"]
            and new["issued_at"] >= old["issued_at"]
            and all(self.signers(trust, "root", new["issued_at"]) for trust in (old, new))
        )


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


TRUST = "application/vnd.epochgate.trust.v1+json"
EPOCH = "application/vnd.in-toto+json"
ORDER = "application/vnd.epochgate.halt.v1+json"
LIST = "application/vnd.epochgate.instances.v1+json"
ROLES = {"epoch": ("epoch",), "halt": ("halt", "epoch", "root"), "clear": ("resume",)}
ENDS = {"permit": "completed", "abort": "cut", "error": "failed", "late": "late"}
COUNTS = ("requests", "permitted", "observed", "denied", "sent", *ENDS.values())
DAY_MS = 86_400_000


class Audit:
    """The checks, in the order in which `main` runs them."""

    def __init__(self, given_keys: dict[str, bytes]) -> None:
        self.report = json.loads((FOLDER / "report.json").read_bytes())
        self.request = json.loads((FOLDER / "request.json").read_bytes())
        period = self.report["summary"]["period"]
        self.since = period["since_ms"] or 0
        self.until = 2**63 if period["until_ms"] is None else period["until_ms"]
        self.given_keys, self.domain = given_keys, ""
        self.envelopes: list[Envelope] = []
        self.chain: list[Envelope] = []
        self.log_keys: dict[str, bytes] = {}  # of the authorities, by key ID
        self.revoked: set[str] = set()
        self.known: set[str] = set()  # digests of the verified objects and policies
        self.needed: dict[str, str] = {}  # digests that records name
        self.covered: list[tuple[int, int]] = []  # times for which instances are listed
        # These have the name of a log as their key.
        self.listed: dict[str, list[Any]] = defaultdict(list)  # its entries in the period
        self.listed_keys: dict[str, bytes] = {}
        self.unconfirmed: set[str] = set()
        self.roots: dict[str, dict[int, set[bytes]]] = defaultdict(lambda: defaultdict(set))
        self.counts: dict[str, Counter[str]] = defaultdict(Counter)  # by the digest of the epoch
        self.open: dict[str, Counter[str]] = {}  # permits without an outcome so far

    def check_trust(self, trusted: Path) -> None:
        """Follow the chain of trust documents in both directions from the trusted one."""
        for pattern in (
            "trust.json",
            "trust/*.json",
            "epochs/*.json",
            "governance/*/signed/*.json",
        ):
            for file in sorted(FOLDER.glob(pattern)):
                with checking(file):
                    self.envelopes.append(Envelope(file))
        chain = [Envelope(trusted)]
        first, documents = chain[0].body, [one for one in self.envelopes if one.type == TRUST]
        require(chain[0].type == TRUST, "it is no trust document")
        require(chain[0].signers(first, "root", first["issued_at"]), "root keys have not signed it")
        while earlier := [one for one in documents if chain[0].follows(one)]:
            chain.insert(0, earlier[0])
        while later := [one for one in documents if one.follows(chain[-1])]:
            require(len({one.digest for one in later}) == 1, "the chain has two branches")
            chain.append(later[0])
        self.chain, self.domain, self.known = chain, first["domain"], {one.digest for one in chain}
        self.revoked = {key["keyid"] for one in chain for key in one.body["revoked"]}
        for body in (one.body for one in chain):
            for key_id in body["roles"]["log"]["keyids"]:
                self.log_keys[key_id] = bytes.fromhex(body["keys"][key_id]["public"])
        say(OK, f"trust documents {chain[0].body['version']} to {chain[-1].body['version']}")
        for one in documents:
            if one.digest not in self.known:
                say(FAILED, f"{one.file.relative_to(FOLDER)}: it is not in the trusted chain")

    def check_signed(self) -> None:
        """Count the signatures of each epoch and order, and compare the digests of policies."""
        epochs: dict[int, str] = {}
        for one in (one for one in self.envelopes if one.type != TRUST):
            with checking(one.file):
                body = one.body["predicate"] if one.type == EPOCH else one.body
                kind = {EPOCH: "epoch", ORDER: body.get("action")}[one.type]
                at_ms = body["issued_at"]  # the trust document of this time is tried first
                trusts = [
                    trust for trust in reversed(self.chain) if trust.body["issued_at"] <= at_ms
                ]
                trusts += self.chain[len(trusts) :]
                approvals = (
                    f"role {role} of trust document {trust.body['version']}: {', '.join(signers)}"
                    for trust in trusts
                    for role in ROLES[kind]
                    if (signers := one.signers(trust.body, role, at_ms))
                )
                approval = next(approvals, None)
                require(approval, "too few keys of a trusted document have signed it")
                require(body["domain"] == self.domain, "it is for another domain")
                if kind == "epoch":
                    named = {body["seq"]: one.digest, body["seq"] - 1: body["prev_sha256"]}
                    for seq, digest in named.items():
                        is_only = epochs.setdefault(seq, digest) == digest
                        require(is_only, f"two different epochs have the number {seq}")
                if one.digest not in self.known:
                    say(OK, f"{kind} {body['seq']} is signed by {approval}")
                self.known.add(one.digest)
        for file in (*FOLDER.glob("policies/*.json"), *FOLDER.glob("governance/*/blobs/[!.]*")):
            with checking(file):
                require(sha256(file.read_bytes()).hex() == file.stem, "its digest is not its name")
                self.known.add(file.stem)

    def check_governance_logs(self) -> None:
        """Verify the logs of the authorities, and note the objects that they name."""
        ends, starts = {}, {}  # of each log: its checkpoint, and that of the log before it
        for folder in sorted(FOLDER.glob("governance/*/governance*")):
            with checking(folder):
                if "-aside-" in folder.name:
                    say(UNCHECKED, f"{folder.relative_to(FOLDER)}: its authority has replaced it")
                    continue
                log = Log(folder)
                keys = [key for name, key in self.log_keys.items() if name[:16] == log.origin[-16:]]
                require(keys and not log.size, "it is pruned, or its key is no trusted log key")
                roots = self.roots[log.origin]
                roots[log.signed].add(root := open_checkpoint(log.note, keys[0])[1])
                records = list(log.records(roots))[: log.signed]
                starts[log.origin] = records[0]["detail"].get("previous")
                ends[log.origin] = {"origin": log.origin, "size": log.signed, "root": root.hex()}
                for record in records:
                    if record["type"] in ("trust", *ROLES):
                        detail = record["detail"]
                        self.needed[detail["sha256"]] = f"{record['type']} {detail['number']}"
                say(OK, f"governance log {log.origin}: {log.signed} records are signed")
        valid = [name for name in ends if name[-16:] not in {key[:16] for key in self.revoked}]
        for name in valid:  # a log of a revoked key counts if a valid log names its checkpoint
            valid += [one for one, end in ends.items() if end == starts[name] and one not in valid]
        for name in sorted(ends.keys() - set(valid)):
            say(FAILED, f"governance log {name}: its key is revoked, and no later log confirms it")

    def check_lists(self) -> None:
        """Verify the lists of instances, and note the logs that must exist in the period."""
        count = 0
        named: dict[Path, str] = {}  # file -> the digest that the next list has for it
        for file in sorted(FOLDER.glob("governance/*/instances/*.json"), reverse=True):
            with checking(file, is_relevant=self.touches_day(file.stem)):
                one = Envelope(file)
                body, before = one.body, one.body["previous"]
                signers = {key[0] for key in self.log_keys.items() if one.is_signed_by(*key)}
                require(signers, "no trusted log key has signed it")
                require(named.get(file, one.digest) == one.digest, "the next list names another")
                is_valid = signers - self.revoked or file in named
                require(is_valid, "its key is revoked, and no later list confirms it")
                found = (one.type, body["domain"], body["day"])
                require(found == (LIST, self.domain, file.stem), "it is not the list of this day")
                count += 1
                self.covered += [(span["since_ms"], span["until_ms"]) for span in body["covered"]]
                self.note_instances(body)
                if before:
                    named[earlier := file.with_name(f"{before['day']}.json")] = before["sha256"]
                    with checking(earlier, is_relevant=self.touches_day(before["day"])):
                        require(earlier.exists(), f"it is missing, but {file.name} names it")
        if self.covered:
            say(OK, f"signed lists of instances: {count}")
        else:
            self.doubt("whether logs are missing: there is no signed list of instances")
        for span in self.report["logs"]["covered"]:
            reached = span["first_ms"]
            for since, until in sorted(self.covered):
                reached = max(reached, until) if since <= reached else reached
            if reached < span["last_ms"]:
                say(FAILED, "report.json says that the lists cover a time that they do not cover")

    def note_instances(self, day_list: dict[str, Any]) -> None:
        """Note the key and the last checkpoint of each log in a verified list."""
        for instance in day_list["instances"]:
            is_of_period = self.touches(instance["first_report_ms"], instance["last_report_ms"])
            for log in instance["logs"]:
                self.listed_keys[log["origin"]] = bytes.fromhex(instance["public"])
                if log["size"]:
                    self.roots[log["origin"]][log["size"]].add(bytes.fromhex(log["root"]))
                if is_of_period:
                    self.listed[log["origin"]].append(log)
        if (rest := day_list["surplus"]) and self.touches(rest["since_ms"], rest["until_ms"]):
            self.doubt(f"{rest['count']} instances that the list of {day_list['day']} left out")

    def touches(self, first_ms: int, last_ms: int) -> bool:
        """Return whether a span of time overlaps the period."""
        return bool(first_ms < self.until and last_ms >= self.since)

    def touches_day(self, day: str) -> bool:
        """Return whether a day (UTC) overlaps the period."""
        with suppress(ValueError):
            start_ms = (date.fromisoformat(day) - date(1970, 1, 1)).days * DAY_MS
            return self.touches(start_ms, start_ms + DAY_MS - 1)
        return True

    def doubt(self, text: str) -> None:
        """Report something that cannot be proved. A complete report must have no such thing."""
        if self.report["summary"]["verdict"] == "complete":
            say(FAILED, f"the report says complete, but nothing proves {text}")
        else:
            say(UNCHECKED, text)

    def key_of(self, origin: str, folder: Path) -> bytes:
        """Return the key of a log, from the most trusted source that has one."""
        if key := self.given_keys.get(origin) or self.listed_keys.get(origin):
            return key
        stated = [one["key"] or "" for one in self.report["logs"]["logs"] if one["name"] == origin]
        stated += [file.read_text("ascii") for file in folder.glob("log.vkey")]
        key = parse_keys(" ".join(stated)).get(origin, b"")
        require(key, "no key is known for this log; use --keys")
        if origin not in self.unconfirmed:
            self.unconfirmed.add(origin)
            say(UNCHECKED, f"the key of {origin}: only this folder names it; use --keys")
        return key

    def check_logs(self) -> None:
        """Verify and count each log, and compare the logs with the lists of instances."""
        copies = defaultdict(list)
        for folder in sorted(FOLDER.glob("logs/[!.]*")):
            with checking(folder):
                log = Log(folder)
                copies[log.origin].append(log)
                root = open_checkpoint(log.note, self.key_of(log.origin, folder))[1]
                self.roots[log.origin][log.signed].add(root)
                log.is_signed = True
        for origin, logs in copies.items():
            self.open, counted = {}, 0
            for log in sorted(logs, key=lambda log: (log.size, -log.signed)):
                if log.size > counted:
                    say(UNCHECKED, f"records {counted} to {log.size - 1} of {origin}: pruned")
                self.check_log(log, counted)
                counted = max(counted, log.size)
            if longer := [one for one in self.listed.get(origin, ()) if one["size"] > counted]:
                result = FAILED if longer[0]["seen_ms"] < self.until else UNCHECKED
                say(result, f"{origin} has {counted} records; it had {longer[-1]['size']} or more")
        for origin in sorted(self.listed.keys() - copies.keys()):
            if any(one["size"] for one in self.listed[origin]):
                say(FAILED, f"{origin} is missing; a list of instances names it for the period")
            else:
                self.doubt(f"that the missing log {origin} was empty")
        for stated in self.report["logs"]["logs"]:
            if stated["folders"] and stated["name"] not in copies:
                say(FAILED, f"{stated['name']} is in report.json, but not in the folder")

    def check_log(self, log: Log, counted: int) -> None:
        """Verify one copy of a log, and count its records from the index `counted` on."""
        is_of_domain = not self.domain or log.origin.startswith(f"epochgate/{self.domain}/")
        is_counted = is_of_domain and not re.search("/governance[-0-9]*/[0-9a-f]+$", log.origin)
        with checking(log.folder):
            for record in log.records(self.roots[log.origin]):
                if is_counted and record["seq"] >= counted:
                    self.count(record)
            if log.is_signed:
                say(OK, f"{log.origin}: {log.signed} records are signed, and form a chain")
            if log.size > log.signed:
                say(
                    UNCHECKED,
                    f"{log.size - log.signed} unsigned records at the end of {log.origin}",
                )

    def check_proofs(self) -> None:
        """Verify and count the records in a report about one person."""
        digests = [one.rpartition(":")[2] for one in self.request["subject"]]
        records, proved = {}, set()
        for file in sorted(FOLDER.glob("proofs/*/*.json")):
            with checking(file):
                proof = Proof(file)
                record = records[proof.origin, proof.index] = json.loads(proof.record)
                proof.verify(self.key_of(proof.origin, file.parent), self.roots[proof.origin])
                require(record["seq"] == proof.index, "it is the proof of another record")
                is_other = record["type"] == "decision" and record["subject_h"] not in digests
                require(not is_other, "it is the request of another person")
                say(OK, f"record {proof.index} of {proof.origin} is under a signed checkpoint")
                proved.add(file.relative_to(FOLDER).as_posix())
        for file in sorted(FOLDER.glob("proofs/*/*.unproved")):
            with checking(file):
                record = json.loads(file.read_bytes())
                records.setdefault((record["inst"], record["seq"]), record)
                say(UNCHECKED, f"{file.relative_to(FOLDER)}: no checkpoint confirms this record")
        for request in self.report["subject"]["requests"]:
            if request["is_proved"] and not (request["proofs"] and proved >= {*request["proofs"]}):
                say(FAILED, f"report.json says that {request['decision_id']} is proved; it is not")
        for place in sorted(records):
            with checking(f"record {place[1]} of {place[0]}"):
                self.count(records[place])
        say(UNCHECKED, "whether the person made further requests: the logs are not in this folder")

    def count(self, record: dict[str, Any]) -> None:
        """Count a decision of the period, or the outcome of one."""
        kind, is_of_period = record["type"], self.since <= record["ts"] < self.until
        if kind == "decision" and is_of_period:
            epoch, reason = record["epoch"], record["reason"]
            counts = self.counts[epoch["sha"] if epoch else ""]
            counts["requests"] += 1
            if record["decision"] == "deny":
                counts.update(("denied", f"denied {reason or 'none'}"))
            else:
                counts.update(("permitted", "observed", f"observed {reason}")[: 3 if reason else 1])
                self.open[record["decision_id"]] = counts
            if epoch:
                self.needed[epoch["sha"]] = f"epoch {epoch['seq']}"
            if record["policy_sha"]:
                self.needed[record["policy_sha"]] = "policy"
        elif kind == "outcome" and record["decision_id"] in self.open:
            counts = self.open.pop(record["decision_id"])
            counts[ENDS[record["outcome"]]] += 1
            counts["sent"] += record["sent"]
        elif kind == "start":
            self.open = {}
        elif kind == "gap" and is_of_period:  # denials that were only counted
            for code, number in record["detail"].get("denied", {}).items():
                self.counts[""].update(
                    dict.fromkeys(("requests", "denied", f"denied {code}"), number)
                )

    def compare(self) -> None:
        """Compare the counts with those in report.json, in total and for each epoch."""
        for digest in sorted(self.needed.keys() - self.known):
            say(UNCHECKED, f"{self.needed[digest]} ({digest[:16]}): no verified copy is here")
        section, failures = self.report["decisions"], results[FAILED]
        total: Counter[str] = sum(self.counts.values(), Counter())
        by_epoch = {one["sha256"] or "": one["counts"] for one in section["epochs"]}
        pairs = [("total", section["total"], total)] + [
            (f"epoch {digest[:16] or 'none'}", by_epoch.get(digest, {}), self.counts[digest])
            for digest in sorted({*by_epoch, *self.counts})
        ]
        for name, fields, counted in pairs:
            stated = {key: fields.get(key, 0) for key in COUNTS}
            for kind in ("denied", "observed"):
                for one in fields.get(f"{kind}_by_reason", ()):
                    stated[f"{kind} {one['code']}"] = one["count"]
            differences = [
                f"{key} is {counted[key]}, not {stated.get(key, 0)}"
                for key in sorted({*stated, *counted})
                if stated.get(key, 0) != counted[key]
            ]
            if differences:
                say(FAILED, f"{name}: the records contradict report.json: {'; '.join(differences)}")
        if results[FAILED] == failures:
            numbers = ", ".join(f"{total[key]} {key}" for key in COUNTS[:4])
            say(OK, f"the counts in report.json are those of the records: {numbers}")


def main() -> int:
    """Run all checks, and return the exit status."""
    parser = argparse.ArgumentParser(
        description="Verifies the audit report in this folder without Epochgate. See VERIFY.md."
    )
    parser.add_argument("--trust", type=Path, help="a trust document that you got another way")
    parser.add_argument("--keys", type=Path, help="a file with keys of logs, one per line")
    options = parser.parse_args()
    if not can_verify_signatures():
        parser.error("openssl 3.0 or newer must be on the PATH, and must support Ed25519")
    try:
        audit = Audit(read_keys(options.keys) if options.keys else {})
        trusted = options.trust or FOLDER / "trust.json"
        verdict = audit.report["summary"]["verdict"]
    except BAD_INPUT as error:
        parser.error(f"report.json, request.json or the keys cannot be read: {error!r}")
    if options.trust or trusted.exists():
        with checking(trusted):
            audit.check_trust(trusted)
    if audit.chain and not options.trust:
        say(UNCHECKED, "whether trust.json is the document of the fleet; use --trust")
    is_about_person = bool(audit.request["subject"])
    for check in (
        audit.check_signed,
        audit.check_governance_logs,
        audit.check_lists,
        audit.check_proofs if is_about_person else audit.check_logs,
        audit.compare,
    ):
        with checking("report.json"):
            check()
    numbers = ", ".join(f"{results[result]} {result}" for result in (FAILED, UNCHECKED, OK))
    say("result:", f"{numbers}. The verdict in the report is: {verdict}.")
    return 1 if results[FAILED] else 0


if __name__ == "__main__":
    sys.exit(main())
