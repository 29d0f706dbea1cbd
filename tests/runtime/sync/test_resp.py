"""Any bytes give a valid reply within the limit, or a `PeerError`."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply, TooLong
from sidecar.runtime.sync.resp import ELEMENTS_MAX, NO_REPLIES, Replies, ReplyParser
from sidecar.runtime.sync.resp_commands import encode, encode_value

LIMIT = 100


def read(raw: bytes) -> BatchReply:
    """Return the first reply in `raw`, after which the connection ends."""
    parser, replies = ReplyParser(), Replies(1, LIMIT)
    parser.feed(raw)
    if not parser.parse(replies):
        raise PeerError(PeerFault.CLOSED, "incomplete")
    return replies.values[0]


pieces = st.sampled_from(
    [b"$", b"*", b"+", b"-", b":", b"\r\n", b"\r", b"0", b"1", b"2", b"-1", b"99", b"ab", b"\xff"]
)


@given(st.one_of(st.binary(max_size=60), st.lists(pieces, max_size=20).map(b"".join)))
@example(b"*2\r\n$1\r\na\r\n:-5\r\n")
@example(b"*1\r\n*1\r\n")
def test_any_bytes_give_a_valid_reply_or_a_peer_error(raw: bytes) -> None:
    try:
        reply = read(raw)
    except PeerError:
        return
    flat = reply if isinstance(reply, list) else [reply]
    assert all(item is None or isinstance(item, (bytes, str, int)) for item in flat)
    assert sum(len(item) for item in flat if isinstance(item, bytes)) <= LIMIT


@given(st.lists(st.binary(max_size=20), max_size=5))
def test_values_come_back_as_they_were_sent(values: list[bytes]) -> None:
    bulks = b"".join(b"$%d\r\n%b\r\n" % (len(value), value) for value in values)
    assert read(b"*%d\r\n%b" % (len(values), bulks)) == values


def test_the_limit_counts_all_values_together() -> None:
    half = b"$50\r\n" + b"x" * 50 + b"\r\n"
    assert read(b"*2\r\n" + half + half) == [b"x" * 50, b"x" * 50]
    with pytest.raises(PeerError) as caught:
        read(b"*3\r\n" + half + half + b"$1\r\nx\r\n")
    assert caught.value.fault is PeerFault.OVERSIZE


def test_an_array_with_too_many_empty_values_is_refused() -> None:
    with pytest.raises(PeerError) as caught:
        read(b"*%d\r\n" % (ELEMENTS_MAX + 1))
    assert caught.value.fault is PeerFault.OVERSIZE


def test_statuses_count_against_the_limit_like_values() -> None:
    """Otherwise an array of 4096 lines of 64 KiB would take 256 MB."""
    status = b"+" + b"x" * 60 + b"\r\n"
    assert read(status) == "x" * 60
    with pytest.raises(PeerError) as caught:
        read(b"*2\r\n" + status + status)
    assert caught.value.fault is PeerFault.OVERSIZE


def test_commands_are_arrays_of_strings_with_their_length_in_bytes() -> None:
    said = encode([("SET", "ä", b"\r\n"), ("GET", "")])
    assert (
        said == b"*3\r\n$3\r\nSET\r\n$2\r\n\xc3\xa4\r\n$2\r\n\r\n\r\n*2\r\n$3\r\nGET\r\n$0\r\n\r\n"
    )


keys = st.sampled_from(["a", "bb", "", "ä", b"\xff"])
runs = st.tuples(st.lists(st.sampled_from(["0", b"\xff"]), max_size=2), keys, st.integers(1, 300))


@given(st.lists(runs, max_size=3))
def test_many_commands_are_encoded_like_single_ones(runs) -> None:
    commands = [("GET", key * (at % 3), *rest) for rest, key, count in runs for at in range(count)]
    assert encode(commands) == b"".join(encode([command]) for command in commands)


MESSAGE = b">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$4\r\n:1\r\n\r\n"
lengths = st.lists(st.tuples(st.integers(0, 4), st.integers(1, 30), st.booleans()), max_size=4)


@given(lengths, st.integers(0, 200), st.integers(1, 300))
def test_runs_of_values_keep_the_limits_and_messages_between_them_are_collected(
    lengths, limit: int, piece: int
) -> None:
    raw, wanted, left = b"", [], limit
    for length, count, has_message in lengths:
        for value in [b"\r\n$3"[:length]] * count:
            is_kept = length <= min(3, left)
            wanted.append(value if is_kept else TooLong(length))
            left -= length * is_kept
            raw += encode_value(value)
        raw += MESSAGE * has_message
    raw += encode_value("tag")
    parser, replies = ReplyParser(), Replies(len(wanted), limit, encode_value("tag"), 3)
    ends = []
    for at in range(0, len(raw), piece):
        parser.feed(raw[at : at + piece])
        ends.append(parser.parse(replies))
    assert (replies.values, ends.index(True)) == (wanted, len(ends) - 1)
    assert parser.messages == [b":1\r\n" for *_, has_message in lengths if has_message]


@pytest.mark.parametrize(
    ("raw", "fault"),
    [
        (MESSAGE.replace(b"$4", b"$536870912"), PeerFault.OVERSIZE),
        (MESSAGE.replace(b"$4", b"$3"), PeerFault.PROTOCOL),
        (MESSAGE[:-2] + b"xx", PeerFault.PROTOCOL),
        (b">3\r\n" + b"x" * 2000, PeerFault.PROTOCOL),
        (b">0\r\n" * 6, PeerFault.PROTOCOL),
        (b">3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n", PeerFault.PROTOCOL),
        (b":1\r\n", PeerFault.PROTOCOL),
        (b"-ERR max number of clients reached\r\n", PeerFault.REFUSED),
    ],
)
def test_between_batches_only_small_messages_are_accepted(raw: bytes, fault: PeerFault) -> None:
    parser = ReplyParser()
    parser.feed(raw)
    with pytest.raises(PeerError) as caught:
        parser.parse(NO_REPLIES)
    assert caught.value.fault is fault
