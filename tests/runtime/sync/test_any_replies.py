"""`Peer.run`: an error or a long value in one reply leaves the others and the connection alone."""

from contextlib import closing

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.follower.events import ReadPeer
from sidecar.core.lease.quorum import PeerId
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply, LeftOut, Refusal, TooLong
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.sync.redis_client import Peer
from sidecar.runtime.sync.resp import ELEMENT_BYTES, Replies, ReplyParser
from tests.support.valkey import ValkeyServer


def read(raw: bytes, count: int = 1, limit: int = 100, piece: int = 1000) -> list[BatchReply]:
    parser, replies = ReplyParser(), Replies(count, limit, value_max_bytes=5)
    for at in range(0, len(raw), piece):
        parser.feed(raw[at : at + piece])
        parser.parse(replies)
    return replies.values


@given(st.lists(st.binary(max_size=9), max_size=8), st.integers(1, 12))
def test_values_are_kept_dropped_or_counted_however_they_arrive(
    values: list[bytes], piece: int
) -> None:
    raw = b"*%d\r\n" % len(values) + b"".join(b"$%d\r\n%s\r\n" % (len(v), v) for v in values)
    array, after = read(raw + b"+OK\r\n", 2, piece=piece)
    assert isinstance(array, list)
    assert after == "OK"
    kept = [one for one in array if not isinstance(one, LeftOut)]
    assert len(kept) + sum(one.count for one in array if isinstance(one, LeftOut)) == len(values)
    assert all(
        one in (value, TooLong(len(value))) for one, value in zip(kept, values, strict=False)
    )
    sizes = [len(one) for one in kept if isinstance(one, bytes)]
    assert max(sizes, default=0) <= 5
    assert sum(sizes) + ELEMENT_BYTES * len(kept) <= 100


@given(st.lists(st.integers(0, 7), min_size=16, max_size=40), st.integers(0, 800))
def test_a_long_array_gives_the_same_whole_as_byte_by_byte(lengths: list[int], limit: int) -> None:
    """Values that are complete in the buffer are taken on a faster path."""
    values = b"".join(b"$%d\r\n%s\r\n" % (length, b"1234567"[:length]) for length in lengths)
    raw = b"*%d\r\n%s$1\r\nx\r\n" % (len(lengths), values)
    assert read(raw, 2, limit) == read(raw, 2, limit, piece=1)


@pytest.mark.parametrize("raw", [b"*1\r\n*1\r\n*0\r\n", b"$6\r\n1234567\r\n", b"?\r\n", b"$x\r\n"])
def test_a_malformed_or_deep_reply_fails_the_batch(raw: bytes) -> None:
    with pytest.raises(PeerError) as caught:
        read(raw)
    assert caught.value.fault is PeerFault.PROTOCOL


@pytest.mark.redis
async def test_each_command_gets_its_own_reply_or_refusal(valkey: ValkeyServer) -> None:
    valkey.do("ACL", "SETUSER", "u", "on", ">pw", "~*", "+@all", "-hset")
    valkey.do("HSET", "h", "long", "x" * 1_000_000)
    at = valkey.address()
    with closing(
        Peer(PeerAddress("p", at.host, at.port, username="u", password="pw"), 5000)
    ) as peer:
        commands = [
            ("PSETEX", "s", "9000", "value"), ("HSET", "h", "f", "v"), ("HLEN", "s"),
            ("GETRANGE", "s", "0", "1"), ("SCAN", "0", "MATCH", "s"), ("HSCAN", "h", "0"),
        ]  # fmt: skip
        replies = await peer.run(commands, 1000, b"1")
        assert [one.fault if isinstance(one, Refusal) else one for one in replies] == [
            "OK", PeerFault.DENIED, PeerFault.WRONG_TYPE, b"va", [b"0", [b"s"]],
            [b"0", [b"long", TooLong(1_000_000)]],
        ]  # fmt: skip
        assert peer.connected
        want = ReadPeer(PeerId("p"), 0, ("s",), (), 100, (), tuple(commands[:3]))
        reply = await peer.exchange(want, b"2")
        assert reply.values == {"s": (b"value",)}
        assert (reply.writes_accepted, reply.writes_denied) == (False, True)
