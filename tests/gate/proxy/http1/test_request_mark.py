"""The header `x-epochgate-test` marks the record of a request, and does not reach the service."""

import pytest

from sidecar.gate.proxy.http1 import request_mark
from sidecar.gate.proxy.http1.request_parser import RequestParser
from sidecar.runtime.config.sections import Limits
from tests.gate.proxy.world import running

HEAD = b"%b / HTTP/1.1\r\nhost: a\r\nX-Epochgate-Test: %b\r\n\r\n"


@pytest.mark.parametrize(
    ("value", "recorded"), [(b"bench", "bench"), (b"ada@example.org", "other")]
)
def test_the_mark_is_an_annotation_with_a_fixed_word(value, recorded):
    head = RequestParser(Limits()).parse(HEAD % (b"GET", value)).head
    assert (head.annotations, head.headers) == ((("test-request", recorded),), ((b"host", b"a"),))


async def test_a_refused_request_has_the_mark_too():
    async with running() as world:
        client = await world.connect()
        client.send(HEAD % (b"TRACE", b"conformance"))
        await client.response()
    [(_, head, _)] = world.recorder.decisions
    assert head.annotations == (("test-request", "conformance"),)


def test_the_mark_of_the_next_request_is_not_taken():
    assert request_mark.refused_head(b"x\r\n\r\n" + HEAD % (b"GET", b"bench"), ()) is None
