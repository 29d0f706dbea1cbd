"""Run Redis commands on a simulated peer, as far as an account permits them.

SCAN and HSCAN list names in the order of a checksum, and the cursor is the next checksum. As on a
real server, a name that exists during a whole pass is listed, and others may be.
"""

from collections.abc import Iterable
from fnmatch import fnmatchcase
from zlib import crc32

from sidecar.core.follower.events import ReadPeer, WriteCommand
from sidecar.core.peers import pod_keys
from sidecar.core.peers.fault import PeerFault
from sidecar.core.peers.replies import BatchReply, Refusal, TooLong
from tests.support.builders import DOMAIN
from tests.system.simulation.peers import SimulatedPeer
from tests.system.simulation.pods.acl import WITH_MANY_KEYS, WITHOUT_KEYS, WRITING

POD = pod_keys.prefix(DOMAIN)
DENIED = Refusal(PeerFault.DENIED, "NOPERM")


def answer(
    peer: SimulatedPeer, user: str, line: WriteCommand, node: str, *, stale: bool = False
) -> BatchReply:
    """Return the reply to one command.

    Args:
        peer: Who runs it.
        user: Name of the account.
        line: The command and its arguments.
        node: Who asks.
        stale: Whether strings may have an earlier value.
    """
    name, words = _text(line[0]), line[1:]
    named = () if name in WITHOUT_KEYS else words if name in WITH_MANY_KEYS else words[:1]
    keys = tuple(map(_text, named))
    if not _permits(peer, user, name, keys):
        return DENIED
    if name in WRITING:
        return _write(peer, name, keys, words[1:])
    if name == "PUBLISH":
        peer.announce()
        return 0
    if name == "SCAN":
        cursor, listed = _page(peer.keys(POD), words)
        return [cursor, [_raw(key) for key in listed]]
    if name.startswith("H"):
        return _read_hash(peer, name, keys[0], words[1:])
    values = [_string(peer, key, node, stale=stale) for key in keys]
    match name:
        case "GET":
            return values[0]
        case "MGET":
            return list(values)
        case "STRLEN":
            return len(values[0] or b"")
        case "GETRANGE":
            return (values[0] or b"")[int(words[1]) : int(words[2]) + 1]
    raise AssertionError(f"unknown command {name!r}")


def limited(reply: BatchReply, value_max_bytes: int) -> BatchReply:
    """Return a reply as the client passes it on, which drops values that are too long."""
    if isinstance(reply, list):
        return [limited(item, value_max_bytes) for item in reply]
    is_long = isinstance(reply, bytes) and len(reply) > value_max_bytes
    return TooLong(len(reply)) if is_long else reply


def expect_accepted(peer: SimulatedPeer, user: str, line: WriteCommand, node: str) -> BatchReply:
    """Run a command of a batch that would fail as a whole if the account refused it."""
    reply = answer(peer, user, line, node)
    assert not isinstance(reply, Refusal), f"the account {user} of {node} refuses {line[:2]}"
    return reply


def check_reads(peer: SimulatedPeer, user: str, want: ReadPeer) -> None:
    """Check that an account permits all reads of a round, which would otherwise fail."""
    if peer.accounts is None:
        return
    for name, keys in (
        ("GET", (*want.before_writes, *want.strings)),
        ("HGET", tuple(key for key, _ in want.fields)),
        ("HVALS", want.hashes),
    ):
        for key in keys:
            assert _permits(peer, user, name, (key,)), f"the account {user} refuses {name} {key}"


def countable(peer: SimulatedPeer, user: str, keys: tuple[str, ...]) -> list[str]:
    """Return the hashes whose length an account may ask for. A refusal does not fail a read."""
    return [key for key in keys if _permits(peer, user, "HLEN", (key,))]


def _permits(peer: SimulatedPeer, user: str, name: str, keys: tuple[str, ...]) -> bool:
    return peer.accounts is None or (
        user in peer.accounts and peer.accounts[user].permits(name, keys)
    )


def _write(peer: SimulatedPeer, name: str, keys: tuple[str, ...], rest: WriteCommand) -> BatchReply:
    match name:
        case "SET":
            before = next(reversed(peer.history(keys[0])), None) if "GET" in rest[1:] else "OK"
            peer.put(keys[0], _raw(rest[0]))
            return before
        case "PSETEX":
            peer.put_expiring(keys[0], _raw(rest[1]), int(rest[0]))
            return "OK"
        case "HSET":
            for field, value in zip(rest[::2], rest[1::2], strict=True):
                peer.put_field(keys[0], _text(field), _raw(value))
        case "HDEL":
            for field in rest:
                peer.drop_field(keys[0], _text(field))
        case _:
            for key in keys:
                peer.drop(key)
    return 1


def _read_hash(peer: SimulatedPeer, name: str, key: str, rest: WriteCommand) -> BatchReply:
    fields = peer.fields(key)
    match name:
        case "HLEN":
            return len(fields)
        case "HKEYS":
            return [_raw(field) for field in fields]
        case "HRANDFIELD":
            count = min(len(fields), int(rest[0]))
            return [_raw(field) for field in peer.world.rng.sample(list(fields), count)]
        case "HVALS":
            return list(fields.values())
        case "HGET":
            return fields.get(_text(rest[0]))
        case "HMGET":
            return [fields.get(_text(field)) for field in rest]
        case "HSTRLEN":
            return len(fields.get(_text(rest[0]), b""))
        case "HSCAN":
            cursor, listed = _page(fields, rest)
            return [cursor, [part for field in listed for part in (_raw(field), fields[field])]]
    raise AssertionError(f"unknown command {name!r}")


def _string(peer: SimulatedPeer, key: str, node: str, *, stale: bool) -> bytes | None:
    known = peer.history(key)
    if not known:
        return None
    value = peer.world.rng.choice(known) if stale else known[-1]
    is_misled = node.startswith("authority") and key.startswith(POD)
    return peer.misleads(key, value) if peer.misleads and is_misled else value


def _page(names: Iterable[str], words: WriteCommand) -> tuple[bytes, list[str]]:
    """Return the next cursor and one page of names; `words` are the cursor and the options."""
    options = dict(zip(map(_text, words[1::2]), map(_text, words[2::2]), strict=True))
    count, cursor = int(options.get("COUNT", 10)), int(words[0])
    left = sorted(item for name in names if (item := (crc32(_raw(name)) + 1, name))[0] >= cursor)
    listed = [name for _, name in left[:count] if fnmatchcase(name, options.get("MATCH", "*"))]
    return b"%d" % (left[count][0] if len(left) > count else 0), listed


def _text(word: str | bytes) -> str:
    return word if isinstance(word, str) else word.decode(errors="surrogateescape")


def _raw(word: str | bytes) -> bytes:
    return word if isinstance(word, bytes) else word.encode(errors="surrogateescape")
