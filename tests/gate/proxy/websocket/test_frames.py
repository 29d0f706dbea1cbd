"""Where frames end, and close frames."""

import pytest

from sidecar.core.decision.explanation import Explanation
from sidecar.core.reason import Reason
from sidecar.gate.proxy.websocket.frames import FrameTracker, close_frame
from tests.gate.proxy.websocket.tunnels import CLOSE, frame


@pytest.mark.parametrize("masked", [False, True])
@pytest.mark.parametrize("size", [0, 125, 126, 65536])
def test_a_frame_ends_with_its_last_byte(size, masked):
    data, tracker = frame(bytes(size), masked=masked), FrameTracker(masked=masked)
    passed = tracker.feed(data[:-1])[0]
    assert tracker.at_frame_end == (not passed)
    assert passed + tracker.feed(data[-1:])[0] == data
    assert tracker.at_frame_end


@pytest.mark.parametrize(
    "wrong",
    [
        frame(b"", 0x83),
        frame(b"", 0x8B),
        frame(b"", 0x09),
        frame(bytes(126), 0x89),
        frame(b"", masked=True),
        b"\x82\x7f\x80" + bytes(7),
    ],
)
def test_nothing_passes_from_an_invalid_frame_on(wrong):
    tracker = FrameTracker(masked=False)
    assert tracker.feed(frame(b"a") + wrong) == (frame(b"a"), b"")
    assert tracker.feed(frame(b"a")) == (b"", b"")
    assert tracker.fault
    assert tracker.at_frame_end


def test_nothing_passes_after_a_close_frame():
    tracker = FrameTracker(masked=False)
    assert tracker.feed(frame(b"ab", CLOSE) + frame(b"a"))[0] == frame(b"ab", CLOSE)
    assert tracker.is_closed


def test_frames_beyond_the_limit_are_left_for_later():
    assert FrameTracker(masked=False).feed(frame(b"a") * 3, 2) == (frame(b"a") * 2, frame(b"a"))


def test_a_long_reason_is_cut_to_the_size_of_a_control_frame():
    message = "\N{EM DASH}" * 200
    why = Explanation(Reason.LEASE_EXPIRED, Reason.EPOCH_EXPIRED, message, retryable=False)
    data = close_frame(why)
    assert (data[:4], len(data)) == (b"\x88\x7d\x03\xf5", 127)
    assert data[4:].decode().startswith(f"{why.reason.code}: {why.cause.title} ({why.cause.code})")
