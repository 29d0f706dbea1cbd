"""Random mixes of fast, slow and stalled streams, between sessions without sockets."""

import random
from dataclasses import dataclass

import pytest

from sidecar.gate.proxy.http2.memory_budget import MemoryBudget
from sidecar.gate.proxy.http2.session import Listener, Owner, Session, Stream
from sidecar.runtime.config.sections import Limits
from tests.gate.proxy.http2.raw_frames import KIB, MIB, OK, POST

pytestmark = pytest.mark.compiled

FAST, SLOW, STALLED = MIB, 24 * KIB, 0  # bytes in each step
STEPS_MAX = 2000
READ_BYTES = 256 * KIB
ZEROS = bytes(READ_BYTES)


@dataclass
class Transfer(Listener):
    """One body on its way from a peer to the gate, which passes it on at `reading` bytes a step."""

    size: int
    sending: int
    reading: int
    source: Stream | None = None
    at_gate: Stream | None = None
    sent: int = 0
    read: int = 0

    def on_reset(self, stream, code):
        raise AssertionError(f"a stream was reset with code {code}")

    def step(self):
        source, limit = self.source, self.size if self.sending else self.size // 2
        size = min(self.sending or FAST, limit - self.sent, READ_BYTES)
        if source is not None and size and not source.waiting_bytes:
            self.sent += size
            source.send_data(ZEROS[:size], end=self.sent == self.size)
        if self.at_gate is not None:
            size = min(self.reading, self.at_gate.held)
            self.at_gate.consume(size)
            self.read += size

    @property
    def can_go_on(self):
        return self.reading and self.read < (self.size if self.sending else self.size // 2)


class Heads(Listener):
    def __init__(self, link):
        self.link = link

    def on_head(self, stream, head):
        self.link.on_head(stream)


class Link(Owner):
    """A connection of the gate, to a client that uploads or to a service that answers."""

    def __init__(self, chance, budget, *, is_upload):
        self.chance, self.is_upload, self.transfers = chance, is_upload, {}
        self.gate = Session(self if is_upload else None, Limits(), budget)
        self.peer = Session(None if is_upload else self, Limits(), MemoryBudget(1 << 40))
        self.on_the_way = {self.gate: bytearray(), self.peer: bytearray()}

    def accept(self):
        return Heads(self)

    def on_head(self, stream):
        transfer = stream.listener = self.transfers[stream.id]
        if self.is_upload:
            transfer.at_gate = stream
        else:
            transfer.source = stream
            stream.send_head(OK, end=False)

    def open(self, transfer):
        stream = (self.peer if self.is_upload else self.gate).open(transfer)
        stream.send_head(POST, end=not self.is_upload)
        setattr(transfer, "source" if self.is_upload else "at_gate", stream)
        self.transfers[stream.id] = transfer

    def step(self):
        """Let each side read some of what is on its way, so that windows arrive late."""
        for transfer in self.transfers.values():
            transfer.step()
        for sender, receiver in ((self.peer, self.gate), (self.gate, self.peer)):
            waiting = self.on_the_way[receiver]
            waiting += sender.take_output()
            size = self.chance.choice((0, 5000, READ_BYTES, READ_BYTES))
            receiver.receive(bytes(waiting[:size]))
            del waiting[:size]
            if receiver.has_next_round:
                receiver.resume()
        assert (self.gate.failure, self.peer.failure) == ("", "")


def some_transfer(chance, stalled_share):
    reading = STALLED if chance.random() < stalled_share else chance.choice((FAST, FAST, SLOW))
    size = 2 * MIB if reading == STALLED else chance.choice((10, 70 * KIB, 600 * KIB))
    return Transfer(size, chance.choice((FAST, FAST, SLOW, STALLED)), reading)


@pytest.mark.parametrize("seed", range(24))
def test_each_stream_that_is_read_ends_and_the_memory_stays_within_the_budget(seed):
    chance = random.Random(seed)
    budget = MemoryBudget(chance.choice((4, 8, 64)) * MIB)
    links = [Link(chance, budget, is_upload=chance.random() < 0.5) for _ in range(1 + seed % 4)]
    stalled_share = chance.choice((0.3, 0.9))
    planned = [
        (chance.choice((0, chance.randrange(60))), link, some_transfer(chance, stalled_share))
        for link in links
        for _ in range(chance.choice((20, Limits().streams, Limits().streams)))
    ]
    for step in range(STEPS_MAX):
        for begin, link, transfer in planned:
            if step == begin:
                link.open(transfer)
        for link in links:
            link.step()
            assert budget.used_bytes <= budget.max_bytes
            if step % 10 == 0:
                link.gate.on_tick()
                link.peer.on_tick()
        if step > 150 and not any(transfer.can_go_on for _, _, transfer in planned):
            return
    pytest.fail(f"{sum(bool(one.can_go_on) for _, _, one in planned)} streams have not ended")
