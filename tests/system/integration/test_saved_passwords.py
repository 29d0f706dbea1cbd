"""A space at the end of a password file works whether or not it belongs to the password."""

from contextlib import nullcontext
from dataclasses import replace

import pytest

from sidecar.audit.sinks.exporter import RefusedError
from sidecar.audit.sinks.feed import Entry
from sidecar.audit.sinks.redis_stream import RedisStream
from sidecar.runtime.config.sections import Sink
from sidecar.runtime.sync.redis_client import Peer, PeerError

pytestmark = [
    pytest.mark.redis,
    pytest.mark.parametrize("password", ["two words", "two words ", "other"]),
]


@pytest.fixture
def login(valkey, password, tmp_path):
    valkey.do("ACL", "SETUSER", "gate", "on", f">{password}", "~*", "+@all")
    (tmp_path / "password").write_bytes(b"\xef\xbb\xbftwo words \r\n")
    return {"username": "gate", "password_file": tmp_path / "password"}


async def test_a_peer_accepts_either_reading_and_no_other_password(valkey, login, password):
    peer = Peer(replace(valkey.address(), db=1, **login), 5000)
    try:
        with pytest.raises(PeerError, match="WRONGPASS") if password == "other" else nullcontext():
            assert await peer.read(("s",), (), 1000, b"t") == {"s": ()}
    finally:
        peer.close()


async def test_a_sink_accepts_either_reading_and_no_other_password(valkey, login, password):
    at = valkey.address()
    sink = RedisStream(Sink("a", "redis", f"redis://{at.host}:{at.port}", **login), "test")
    try:
        with pytest.raises(RefusedError) if password == "other" else nullcontext():
            await sink.send("epochgate/test/pod-1", [Entry(0, 0, b"{}")])
    finally:
        await sink.close()
    assert valkey.do("DBSIZE") == (password != "other")
