"""Checks for what pods and authorities exchange beside reports, and for the reader of pods."""

import itertools

from sidecar.core import envelope
from sidecar.core.follower.events import PeerFailed
from sidecar.core.follower.reply_verifier import ReplyVerifier
from sidecar.core.issuer.events import PeerAnswered
from sidecar.core.issuer.fleet import Fleet
from sidecar.core.issuer.reading.fleet_reader import FleetReader
from sidecar.core.lease.quorum import PeerId
from sidecar.core.log import merkle
from sidecar.core.objects import beat, fleet_leaves, short_beat
from sidecar.core.peers import pod_keys
from sidecar.core.peers.fault import PeerFault
from sidecar.core.peers.replies import BatchReply, LeftOut, Refusal, TooLong
from tests.support import builders
from tests.support.builders import DOMAIN
from tests.support.fleet_groups import encode_group
from tests.system.fuzz.objects import BEAT, TERMS, TRUST

PEER = PeerId("a")
READS, READ_MS, BATCH_MS = 3, 100, 10
POD = pod_keys.PodKeys(DOMAIN, builders.report_body().service, "a" * 32)
ENTRY = fleet_leaves.encode_entry("ab" * 32, b"n" * fleet_leaves.NONCE_BYTES)
WHOLE_BEAT, SHORT_BEAT = builders.open_beat(BEAT, TRUST), short_beat.encode(BEAT)
LEAVES = [merkle.leaf_hash(bytes([number])) for number in range(20)]
TREE = merkle.levels(LEAVES)
GROUPS = tuple(encode_group(TREE, number) for number in (0, 1))

# An input of `check_reader` has one reply in each line. These words stand for special values.
WORDS: dict[bytes, BatchReply] = {
    b"REPORT": builders.report_bytes(),
    b"KEY": POD.report.encode(),
    b"NAME": builders.report_body().instance.encode(),
    b"ENTRY": ENTRY,
    b"DENIED": Refusal(PeerFault.DENIED),
    b"WRONG": Refusal(PeerFault.WRONG_TYPE),
    b"LONG": TooLong(1 << 30),
    b"MORE": LeftOut(5000),
    b"NIL": None,
    b"OK": "OK",
    b"ONE": 1,
    b"MANY": 1 << 40,
    b"MINUS": -1,
}
REPLIES = (
    b"0,KEY;\n\nENTRY\nREPORT\n\nMANY",
    b"0,NAME;REPORT\n\nREPORT,MORE\nMANY",
    b"DENIED\nONE\nREPORT,\n\nFAIL\n\n7,NAME;LONG;\nNIL",
)


def check_pod_key(data: bytes) -> None:
    """Check the index of a leaf and the name of a key: each has one form."""
    if (index := fleet_leaves.parse_index(data)) is not None:
        assert fleet_leaves.encode_index(index) == data
    if (key := pod_keys.parse_key(DOMAIN, data)) is not None:
        assert data.startswith(pod_keys.service_prefix(DOMAIN, key.pod.service).encode())
        assert (key.pod.report.encode() == data) == (key.kind is pod_keys.Kind.REPORT)


def check_leaves(data: bytes) -> None:
    """Check a group of leaves: only the genuine one opens, and only under its own number."""
    for number in range(len(GROUPS) + 1):
        leaves = fleet_leaves.open_group(data, number, len(LEAVES), TREE[-1][0].hex())
        assert bool(leaves) == (data in GROUPS[number : number + 1])


def check_reader(data: bytes) -> None:
    """Check the reader of pods with any replies: each read ends, and finds only signed reports."""
    read_fleet(data)


def read_fleet(data: bytes) -> Fleet:
    """Read a peer that answers each batch with the next paragraph of the input."""
    paragraphs = itertools.cycle(data.split(b"\n\n"))
    times = (builders.now(number * BATCH_MS) for number in itertools.count())
    fleet = Fleet(DOMAIN, 60_000)
    reader = FleetReader(DOMAIN, fleet, READ_MS)
    for _ in range(READS):
        asks, sent = reader.begin([PEER], next(times), may_write=True), 0
        while asks:
            ask, lines, sent = asks.pop(), next(paragraphs).split(b"\n"), sent + 1
            assert sent <= 2 * READ_MS // BATCH_MS, "the read does not end"
            for command in ask.commands:
                assert command[0] != "UNLINK" or all(map(_is_pod_key, command[1:]))
            replies = [*map(_reply, itertools.islice(itertools.cycle(lines), len(ask.commands)))]
            answer = PeerAnswered(PEER, ask.round, replies)
            failure = PeerFailed(PEER, ask.round, "timeout")
            asks += reader.on_reply(failure if lines == [b"FAIL"] else answer, next(times))
        assert not reader.is_reading
        reader.finish(next(times))
        reader.conditions(next(times))
        assert {one.body.instance.encode() for one in reader.reports(PEER)} <= {WORDS[b"NAME"]}
    return fleet


def _is_pod_key(key: str | bytes) -> bool:
    return (key.encode() if isinstance(key, str) else key).startswith(
        pod_keys.prefix(DOMAIN).encode()
    )


def _reply(text: bytes, separators: bytes = b",;") -> BatchReply:
    """Return a value, or an array if the text has commas; semicolons make an inner array."""
    if separators and separators[0] in text:
        return [_reply(item, separators[1:]) for item in text.split(separators[:1]) if item]
    return WORDS.get(text, text)


def check_short_beat(data: bytes) -> None:
    """Check that a short beat stands for one canonical beat, and verifies only if it was signed."""
    rebuilt = short_beat.Frame(WHOLE_BEAT.body).rebuild(data)
    if rebuilt is not None:
        whole = envelope.encode(rebuilt[1])
        assert (beat.parse_unverified(whole), short_beat.encode(whole)) == (rebuilt[0], data)
    verifier = ReplyVerifier(TRUST, TERMS)
    verifier.add_frame(WHOLE_BEAT)
    expected = (WHOLE_BEAT, BEAT) if data == SHORT_BEAT else None
    assert verifier.open_short_beat(data, builders.NOW) == expected
