"""Random conversations between a session and the `h2` package, which checks all that it gets."""

import random

import h2.config
import h2.connection
import h2.events
import h2.settings
import pytest

from sidecar.gate.proxy.http2 import frames
from tests.gate.proxy.http2.raw_frames import KIB, OK, POST, Side, literals, request_fields

pytestmark = pytest.mark.compiled
CODES = h2.settings.SettingCodes
TRAILERS = [(b"a", b"b")]
LARGE_TRAILERS = literals([(b"a", b"b" * 30 * KIB)])


class Conversation:
    """Both sides send a body on each stream. Bytes arrive late and in pieces of any size."""

    def __init__(self, seed, *, is_client):
        self.draw, self.is_client = random.Random(seed), is_client
        self.ours = Side(is_client=is_client, consumes=True, start=False)
        self.theirs = h2.connection.H2Connection(h2.config.H2Configuration(not is_client))
        self.theirs.initiate_connection()
        self.to_ours = self.to_theirs = b""
        self.sent_by_us, self.sent_by_them, self.got_by_them = {}, {}, {}
        self.we_send, self.they_send, self.cancelled, self.seen_ends = [], [], set(), set()
        self.settle()

    def carry(self, size):
        self.to_ours += self.theirs.data_to_send()
        piece, self.to_ours = self.to_ours[:size], self.to_ours[size:]
        self.ours.session.receive(piece)
        self.to_theirs += self.ours.session.take_output()
        piece, self.to_theirs = self.to_theirs[:size], self.to_theirs[size:]
        for event in self.theirs.receive_data(piece):
            if isinstance(event, h2.events.DataReceived):
                self.got_by_them[event.stream_id] += event.data
                self.theirs.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            elif isinstance(event, h2.events.StreamEnded):
                self.seen_ends.add(event.stream_id)
        assert self.ours.is_alive, self.ours.session.failure

    def settle(self):
        while True:
            self.carry(1 << 30)
            self.to_ours += self.theirs.data_to_send()
            if not self.to_ours:
                return

    def open(self):
        if self.is_client:
            stream = self.ours.session.open(self.ours.accept())
            stream.send_head(POST, end=False)
            number = stream.id
            self.ours.streams[number] = stream
            self.got_by_them[number] = b""
            self.settle()
            self.theirs.send_headers(number, [(b":status", b"200")])
        else:
            number = self.theirs.get_next_available_stream_id()
            self.theirs.send_headers(number, request_fields(*TRAILERS), priority_weight=3)
            self.settle()
            self.ours.streams[number].send_head(OK, end=False)
        self.sent_by_us[number] = self.sent_by_them[number] = self.got_by_them[number] = b""
        self.we_send.append(number)
        self.they_send.append(number)

    def payload(self):
        return self.draw.randbytes(self.draw.choice([0, 1, 100, 16 * KIB, 70 * KIB]))

    def send_ours(self, number, ending):
        payload, stream = self.payload(), self.ours.streams[number]
        self.sent_by_us[number] += payload
        stream.send_data(payload, end=ending == "flag")
        if ending == "trailers":
            stream.send_trailers(LARGE_TRAILERS)
        if ending:
            self.we_send.remove(number)

    def send_theirs(self, number, ending):
        room = min(self.theirs.local_flow_control_window(number), 16 * KIB)
        padding = self.draw.choice([None, 0, 200]) if room > 256 else None
        payload = self.payload()[: room if padding is None else room - 256]
        self.sent_by_them[number] += payload
        self.theirs.send_data(number, payload, end_stream=ending == "flag", pad_length=padding)
        if ending == "trailers":
            self.theirs.send_headers(number, TRAILERS, end_stream=True)
        if ending:
            self.they_send.remove(number)

    def cancel(self, number):
        if self.draw.random() < 0.5:
            self.theirs.reset_stream(number, frames.CANCEL)
        else:
            self.ours.streams[number].close(frames.CANCEL)
        self.cancelled.add(number)
        self.we_send.remove(number)
        self.they_send.remove(number)

    def step(self):
        draw = self.draw
        choice, ending = draw.random(), draw.choice([None] * 8 + ["flag", "trailers"])
        if choice < 0.08:
            self.open()
        elif choice < 0.3 and self.we_send:
            self.send_ours(draw.choice(self.we_send), ending)
        elif choice < 0.65 and self.they_send:
            self.send_theirs(draw.choice(self.they_send), ending)
        elif choice < 0.67 and (both := sorted({*self.we_send} & {*self.they_send})):
            self.cancel(draw.choice(both))
        elif choice < 0.7:
            self.theirs.update_settings(
                {CODES.HEADER_TABLE_SIZE: 4096, CODES.MAX_FRAME_SIZE: 20000}
            )
            self.theirs.ping(bytes(8))
            self.settle()
        else:
            self.carry(draw.choice([1, 8, 10, 1000, 100 * KIB]))


@pytest.mark.parametrize("is_client", [True, False])
@pytest.mark.parametrize("seed", range(5))
def test_all_bodies_arrive_unchanged_and_all_streams_end(seed, is_client):
    talk = Conversation(seed, is_client=is_client)
    for _ in range(300):
        talk.step()
    while talk.we_send:
        talk.send_ours(talk.we_send[0], "flag")
    while talk.they_send:
        talk.send_theirs(talk.they_send[0], "flag")
    talk.settle()
    whole = talk.sent_by_us.keys() - talk.cancelled
    assert len(whole) > 5
    assert whole <= talk.seen_ends
    for number in whole:
        got = b"".join(event[2] for event in talk.ours.events if event[:2] == ("data", number))
        assert got == talk.sent_by_them[number]
        assert talk.got_by_them[number] == talk.sent_by_us[number]
    session = talk.ours.session
    assert (session.streams, session.flow.held_bytes) == ({}, 0)
    assert session.flow.other_bytes < 64 * 1024  # only the decoder and the list of resets
