"""The ID of a JSON-RPC request, read from the edges of its body."""

import json
from itertools import permutations

import pytest

from sidecar.gate.proxy.error_forms.json_rpc import EDGE_BYTES, read_envelope

PARAMS = {"id": "inner", "text": ',"id":9}' * 100, "more": {"a": 1, "id": 8}}


def read(body):
    return read_envelope(body[:EDGE_BYTES], body[-EDGE_BYTES:])


@pytest.mark.parametrize("request_id", [0, -3, 2**70, "a", 'ä","id":"\\', "\n\n"])
def test_the_id_is_found_wherever_it_is_in_the_outer_object(request_id):
    members = {"jsonrpc": "2.0", "id": request_id, "method": "tools/call", "params": PARAMS}
    for order in permutations(members.items()):
        for indent in (None, 2):
            envelope = read(json.dumps(dict(order), indent=indent, ensure_ascii=False).encode())
            assert (envelope.jsonrpc, envelope.id) == ("2.0", request_id)


@pytest.mark.parametrize(
    "body",
    [
        json.dumps({"jsonrpc": "2.0", "params": PARAMS}).encode(),
        json.dumps({"params": PARAMS, "jsonrpc": "2.0"}).encode(),
        json.dumps({"id": "a" * EDGE_BYTES, "params": PARAMS}).encode(),
        b'[{"a":1,"id":1,"b":2}]',
        b'{"id":true,"a":1}',
        b'{"id":"\xff","a":1}',
        b'{"id":"\\ud800","a":1}',
        b'{"id":12',
        b"",
    ],
    ids=lambda body: repr(body[:24]),
)
def test_no_other_value_is_taken_for_the_id(body):
    assert read(body).id is None
