"""Print trust documents: their contents, their changes, and who has signed them."""

import base64
from collections.abc import Iterator, Sequence

import msgspec

from sidecar import terminal
from sidecar.authority.signing.trust_draft import Tally
from sidecar.core.envelope import PublicKey
from sidecar.core.objects.signers import ID_DIGITS, name_keys, named_key
from sidecar.core.objects.trust import Role, Trust, TrustBody
from sidecar.core.wording import format_time
from sidecar.policy.diff.trust_review import describe, review_trust

SHORT = ID_DIGITS  # also for digests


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
        ("quorum", describe(body.quorum)),
        ("limits", describe(body.limits)),
        ("floors", describe(body.floors)),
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
    """Print the changes between two documents, and whether the second one is looser."""
    review = review_trust(before, after)
    rows = ((one.name, one.before, one.after, one.mark) for one in review.changes)
    terminal.table(["change", "before", "after", "effect"], rows)
    terminal.print_text(f"Looser: {review.verdict}")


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
        {"change": one.name, "before": one.before, "after": one.after, "effect": one.mark}
        for one in review_trust(before, after).changes
    ]


def pem(public: PublicKey) -> str:
    """Return an Ed25519 public key as PEM (RFC 8410 section 10.1)."""
    der = bytes.fromhex("302a300506032b6570032100") + public  # SubjectPublicKeyInfo of 1.3.101.112
    body = base64.b64encode(der).decode()
    return f"-----BEGIN PUBLIC KEY-----\n{body}\n-----END PUBLIC KEY-----\n"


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
