"""A correct history, and functions that plant events in it.

Beats are 100 ms apart from 10,000 on. Each sidecar permits a request every 50 ms under the newest
beat. There are no faults, and the calm phase starts at 14,000.
"""

from typing import Any

from tests.campaigns.chaos.checker import check
from tests.campaigns.chaos.history import History, Journal, Record

NAMES = ("s1", "s2", "s3")
PEERS = ("p1", "p2", "p3", "p4", "p5")
TTL_MS, SKEW_MS = 1_000, 50
BEGIN, CALM, END = 10_000, 14_000, 16_000
OK3 = {"p1": "ok", "p2": "ok", "p3": "ok", "p4": "timeout", "p5": "timeout"}


def beat(seq: int, at: int, epoch: int = 1, **changes: Any) -> Record:
    said = {
        "by": "a1", "issuer": "i1", "seq": seq, "sha": f"b{seq}", "epoch_seq": epoch,
        "epoch_sha": f"e{epoch}", "issued_at": at, "ttl_ms": TTL_MS, "halts": 0,
    }  # fmt: skip
    return {**said, **changes}


def permit(known: str, at: int, leaned: Record, **changes: Any) -> Record:
    left = leaned["issued_at"] + TTL_MS - SKEW_MS - at
    said = {
        "type": "decision", "decision": "permit", "decision_id": known, "ts": at, "reason": None,
        "beat": {"issuer": leaned["issuer"], "seq": leaned["seq"], "sha": leaned["sha"]},
        "epoch": {"seq": leaned["epoch_seq"], "sha": leaned["epoch_sha"]},
        "lease_ms_left": left,
    }  # fmt: skip
    return {**said, **changes}


def deny(at: int, reason: str = "EG102") -> Record:
    known = f"d{at}"
    return {
        "type": "decision", "decision": "deny", "decision_id": known, "ts": at, "reason": reason,
    }  # fmt: skip


def outcome(known: str, kind: str = "permit", *, sent: bool = True) -> Record:
    return {"type": "outcome", "decision_id": known, "outcome": kind, "sent": sent}


def state(at: int, to: str, reason: str = "") -> Record:
    return {"type": "transition", "ts": at, "detail": {"to": to, "reason": reason}}


def arrival(lane: str, known: str, at: int) -> Record:
    return {
        "lane": lane, "id": known, "number": known, "not_after": f"{at + 500};boot={at + 500}",
        "arrived_boot_ns": at * 10**6, "arrived_wall_ns": at * 10**6,
        "written_wall_ns": at * 10**6, "executed": True, "status": 200,
    }  # fmt: skip


def plain() -> History:
    told = History(
        seed=1, peers=PEERS, quorum=3, ttl_ms=TTL_MS, skew_ms=SKEW_MS, poll_ms=100, timeout_ms=100,
        interval_ms=100, chaos_from=BEGIN, calm_from=CALM, calm_to=END, calm_limit_ms=1_000,
    )  # fmt: skip
    told.beats = [beat(n, at) for n, at in enumerate(range(BEGIN, END, 100))]
    for name in NAMES:
        journal = told.journals[name] = Journal()
        told.relayed[name] = []
        for at in range(BEGIN, END, 50):
            request(told, name, at)
        journal.records.sort(key=lambda record: record.get("ts", 0))
    return told


def request(told: History, name: str, at: int, leaned: Record | None = None) -> Record:
    """Append a permitted request that was served."""
    leaned = leaned or told.beats[(at - BEGIN) // 100]
    known = f"{name}-{at}-{len(told.seen)}"
    made = permit(known, at, leaned)
    told.journals[name].records += [made, {**outcome(known), "ts": at}]
    told.relayed[name].append(known)
    told.seen.append(arrival(name, known, at))
    return made


def without(told: History, begin: int, end: int, *names: str) -> None:
    """Remove all permits in [begin, end)."""
    for name in names or NAMES:
        journal = told.journals[name]
        gone = {r["decision_id"] for r in journal.decisions("permit") if begin <= r["ts"] < end}
        journal.records = [r for r in journal.records if r.get("decision_id") not in gone]
        told.seen = [entry for entry in told.seen if entry["id"] not in gone]


def order(word: str, at: int, took: int = 50, **said: Any) -> Record:
    return {
        "words": [word, "x"], "began": at, "ended": at + took, "status": 0,
        "json": {"peers": OK3, "acks": 3, **said},
    }  # fmt: skip


def halted(told: History, at: int, cleared: int, peers: dict[str, str] | None = None) -> Record:
    made = order("halt", at, halt_id="h", peers=peers or OK3)
    told.commands += [made, order("clear", cleared, clears="h")]
    return made


def first(told: History, name: str = "s1") -> Record:
    return next(told.journals[name].decisions("permit"))


def broken(told: History) -> set[str]:
    return {why[:2] for why in check(told)}
