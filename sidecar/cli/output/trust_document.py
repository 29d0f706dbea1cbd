"""Print trust documents: their contents, their changes, and who has signed them."""

import base64
from collections.abc import Iterator, Sequence
from itertools import starmap

import msgspec

from sidecar import terminal
from sidecar.authority.signing.trust_draft import Tally
from sidecar.core.envelope import PublicKey
from sidecar.core.objects.signers import ID_DIGITS, name_keys, named_key
from sidecar.core.objects.trust import Floors, Limits, Quorum, Role, RoleKeys, Trust, TrustBody
from sidecar.core.wording import format_time
from sidecar.runtime.config import units

SHORT = ID_DIGITS  # also for digests

Change = tuple[str, str | None, str | None]  # name, value before, value after


def print_trust(document: Trust) -> None:
    """Print the contents of a document."""
    body = document.body
    for name, value in (
        ("domain", body.domain),
        ("version", body.version),
        ("sha256", document.sha256),
        ("follows", body.prev_sha256 or "-"),
        ("issued", format_time(body.issued_at)),
        ("expires", format_time(body.expires)),
        ("quorum", _quorum(body.quorum)),
        ("limits", _limits(body.limits)),
        ("floors", _floors(body.floors)),
    ):
        terminal.print_text(f"{name + ':':9}{value}")
    terminal.print_text()
    terminal.table(["role", "threshold", "keys", "key ids", "not after"], _rows(document))
    if any(key.holder for key in body.keys.values()):
        terminal.print_text()
        terminal.table(["role", "holder and key"], _holder_rows(document))
    if body.revoked:
        terminal.print_text()
        terminal.table(
            ["revoked", "since", "reason"],
            [[item.keyid[:SHORT], format_time(item.at), item.reason] for item in body.revoked],
        )


def print_changes(before: TrustBody, after: TrustBody) -> None:
    """Print the changes between two documents."""
    terminal.table(["change", "before", "after"], list_changes(before, after))


def print_tallies(sides: Sequence[Tally], *documents: TrustBody) -> None:
    """Print who has signed a draft, under the old and the new document and with their names."""
    terminal.table(
        ["root keys of", "need", "signed", "missing", "signed by", "may still sign"],
        [
            [
                f"version {side.version}",
                side.need,
                len(side.signed),
                side.missing,
                name_keys(side.signed, body) or None,
                name_keys(side.waiting, body) or None,
            ]
            for side, body in zip(sides, documents, strict=True)
        ],
    )


def trust_json(body: TrustBody) -> dict[str, object]:
    """Return the contents of a document as JSON values."""
    value: dict[str, object] = msgspec.to_builtins(body)
    return value


def tally_json(side: Tally) -> dict[str, object]:
    """Return who has signed for one threshold, as JSON values."""
    return {
        "version": side.version,
        "need": side.need,
        "missing": side.missing,
        "signed": side.signed,
        "waiting": side.waiting,
    }


def changes_json(before: TrustBody, after: TrustBody) -> list[dict[str, str | None]]:
    """Return the changes between two documents as JSON values."""
    return [
        {"change": name, "before": old, "after": new}
        for name, old, new in list_changes(before, after)
    ]


def pem(public: PublicKey) -> str:
    """Return an Ed25519 public key as PEM (RFC 8410 section 10.1)."""
    der = bytes.fromhex("302a300506032b6570032100") + public  # SubjectPublicKeyInfo of 1.3.101.112
    body = base64.b64encode(der).decode()
    return f"-----BEGIN PUBLIC KEY-----\n{body}\n-----END PUBLIC KEY-----\n"


def list_changes(before: TrustBody, after: TrustBody) -> list[Change]:
    """Return all changes between two documents, except for the version and its links."""
    values = [
        ("domain", before.domain, after.domain),
        ("expires", format_time(before.expires), format_time(after.expires)),
        ("quorum", _quorum(before.quorum), _quorum(after.quorum)),
        ("limits", _limits(before.limits), _limits(after.limits)),
        ("floors", _floors(before.floors), _floors(after.floors)),
    ]
    differ: list[Change] = [*starmap(_change, (value for value in values if value[1] != value[2]))]
    for role in Role:
        differ += _role_changes(role, before, after)
    for key, described in after.keys.items():
        old = before.keys.get(key)
        if old is not None and old.not_after != described.not_after:
            differ.append(
                (f"key {key[:SHORT]} not after", _end(old.not_after), _end(described.not_after))
            )
        if old is not None and old.holder != described.holder:
            differ.append(
                (f"key {key[:SHORT]} holder", old.holder or None, described.holder or None)
            )
    return [*differ, *_revocations(before, after)]


def _change(name: str, before: str, after: str) -> Change:
    return name, before, after


def _role_changes(role: Role, before: TrustBody, after: TrustBody) -> Iterator[Change]:
    old: RoleKeys = getattr(before.roles, role.value)
    new: RoleKeys = getattr(after.roles, role.value)
    if old.threshold != new.threshold:
        yield f"{role.value} threshold", str(old.threshold), str(new.threshold)
    for key in sorted(set(old.keyids) ^ set(new.keyids)):
        name = named_key(key, before if key in old.keyids else after)
        if key in old.keyids:
            yield f"{role.value} key leaves", str(name), None
        else:
            yield (
                f"{role.value} key joins",
                None,
                f"{name} {_end(after.keys[key].not_after)}".rstrip(),
            )


def _revocations(before: TrustBody, after: TrustBody) -> Iterator[Change]:
    old = {item.keyid for item in before.revoked}
    new = {item.keyid: item for item in after.revoked}
    for key in sorted(new.keys() - old):
        yield "key revoked", None, f"{named_key(key, before)} {new[key].reason}".rstrip()
    for key in sorted(old - new.keys()):
        yield "revocation dropped", key[:SHORT], None


def _quorum(quorum: Quorum) -> str:
    return f"{quorum.r} of {quorum.n} peers to run, {quorum.w} to commit a write"


def _limits(limits: Limits) -> str:
    ttl, skew = units.show_duration(limits.ttl_max_ms), units.show_duration(limits.skew_max_ms)
    return f"ttl at most {ttl}, skew {skew}, drift {limits.drift_ppm}ppm"


def _floors(floors: Floors) -> str:
    epoch = "-" if floors.epoch is None else f"{floors.epoch.seq} ({floors.epoch.sha256[:SHORT]})"
    beats = " ".join(f"{key[:SHORT]}={seq}" for key, seq in sorted(floors.beat.items()))
    return f"epoch {epoch}, beats {beats or '-'}, halts {floors.halt}"


def _end(not_after: int | None) -> str:
    return "" if not_after is None else f"until {format_time(not_after)}"


def _holder_rows(document: Trust) -> Iterator[list[str]]:
    for role in Role:
        keys = [named_key(key, document.body) for key in document.keys[role]]
        keys.sort(key=lambda key: (key.holder is None, str(key)))
        yield from ([role.value, str(key)] for key in keys)


def _rows(document: Trust) -> list[list[object]]:
    rows: list[list[object]] = []
    for role in Role:
        named = document.role_keys(role)
        if not named.keyids:
            continue
        limits = {document.body.keys[key].not_after for key in named.keyids} - {None}
        short = " ".join(
            key[:SHORT] + ("(revoked)" if key in document.revoked else "") for key in named.keyids
        )
        end = format_time(min(limit for limit in limits if limit is not None)) if limits else None
        rows.append([role.value, named.threshold, len(named.keyids), short, end])
    return rows
