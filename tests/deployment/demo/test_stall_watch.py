"""Which pauses of a real process the demo takes for a stall."""

import signal
import time
from contextlib import closing
from types import SimpleNamespace

import pytest

from sidecar.deployment.demo import stall_watch
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.peer import Peer
from tests.support.waiting import wait_until


@pytest.fixture
def watched(tmp_path, monkeypatch):
    """A peer that runs, in a fleet whose other processes have ended."""
    monkeypatch.setattr(stall_watch, "STALL_MS", 1000)  # the tests also run on busy machines
    port, unused = processes.free_ports(2)
    peer, url = Peer(1, port, tmp_path), f"http://127.0.0.1:{unused}"
    ended = SimpleNamespace(name="ended", status_url=url, lines=lambda: [unused])
    watch = stall_watch.StallWatch(SimpleNamespace(
        peers=[peer], upstream=ended, authority=ended, sidecar=ended, public_url=url,
        folder=tmp_path,
    ))  # fmt: skip
    with processes.ending(peer), closing(peer.client):
        peer.start()
        with watch.running():
            yield watch, peer


def test_a_process_that_does_not_answer_is_named_while_it_still_stalls(watched):
    watch, peer = watched
    with processes.paused(peer):
        wait_until(lambda: watch.take_stall().startswith("peer p1 stalled for "), "a stall")


def test_a_pause_by_the_demo_is_no_stall_but_its_end_by_another_program_is_noticed(watched):
    watch, peer = watched
    watch.pause(peer)
    time.sleep(1.3)  # longer than a stall
    assert "peer p1" not in watch.take_stall()
    peer.send(signal.SIGCONT)
    wait_until(lambda: watch.was_resumed, "the answer of the peer")
    assert watch.take_stall()
