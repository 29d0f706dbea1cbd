"""Look-ups that hang or fail: known addresses are used, and other names are not delayed."""

import asyncio
import socket
import threading

import pytest

from sidecar.runtime.sync import resolver
from sidecar.runtime.sync.resolver import Resolver

OLD, NEW, OTHER = "127.0.0.1", "127.0.0.2", "127.0.0.3"


class NameServer:
    """A scripted name server. While `silent` is true, look-ups hang in their threads."""

    def __init__(self, *addresses):
        self.addresses = addresses
        self.asked = 0
        self.answering = threading.Event()
        self.answering.set()

    def look_up(self, host, port):
        self.asked += 1
        self.answering.wait()
        if not self.addresses:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return list(self.addresses)


@pytest.fixture
def names():
    server = NameServer(OLD)
    yield server
    server.answering.set()


async def test_an_ip_address_needs_no_look_up(names):
    assert await Resolver("::1", 1, names.look_up).addresses() == ["::1"]
    assert names.asked == 0


async def test_the_name_is_looked_up_for_each_connection(names):
    found = Resolver("peer.test", 1, names.look_up)
    assert await found.addresses() == [OLD]
    names.addresses = (NEW, OTHER)
    assert await found.addresses() == [NEW, OTHER], "the old one may belong to somebody else"


async def test_the_address_that_worked_comes_first(names):
    names.addresses = (OLD, NEW, OTHER)
    found = Resolver("peer.test", 1, names.look_up)
    found.confirm(NEW)
    assert await found.addresses() == [NEW, OLD, OTHER]


async def test_known_addresses_are_used_while_the_name_server_does_not_answer(names):
    found = Resolver("peer.test", 1, names.look_up)
    await found.addresses()
    names.answering.clear()
    names.addresses = (NEW,)
    for _ in range(20):
        assert await found.addresses() == [OLD]
    assert names.asked == 2, "one thread for each name, however often it is asked for"
    names.answering.set()
    async with asyncio.timeout(5):
        while await found.addresses() != [NEW]:
            await asyncio.sleep(0)


async def test_known_addresses_are_used_after_a_failed_look_up(names):
    found = Resolver("peer.test", 1, names.look_up)
    await found.addresses()
    names.addresses = ()
    assert await found.addresses() == [OLD]


async def test_a_name_that_never_had_an_address_is_an_error(names):
    names.addresses = ()
    with pytest.raises(OSError, match="not known"):
        await Resolver("peer.test", 1, names.look_up).addresses()
    with pytest.raises(OSError, match="no address"):
        await Resolver("peer.test", 1, lambda _host, _port: []).addresses()


async def test_a_look_up_continues_after_a_caller_stops_waiting(names):
    names.answering.clear()
    found = Resolver("peer.test", 1, names.look_up)
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.01):
            await found.addresses()
    names.answering.set()
    assert await found.addresses() == [OLD]


async def test_a_hanging_look_up_does_not_delay_those_of_other_names(names):
    """asyncio has a few threads for all look-ups, which hanging ones would occupy."""
    names.answering.clear()
    hanging = [Resolver(f"peer{number}.test", 1, names.look_up) for number in range(50)]
    async with asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        waiting = [tasks.create_task(one.addresses()) for one in hanging]
        while names.asked < len(hanging):
            await asyncio.sleep(0)
        assert OLD in await Resolver("localhost", 1).addresses()
        names.answering.set()
    assert all(task.result() == [OLD] for task in waiting)


async def test_an_invalid_name_is_an_os_error():
    with pytest.raises(OSError, match="label"):
        await Resolver("a" * 80 + ".test", 1, resolver.look_up).addresses()
