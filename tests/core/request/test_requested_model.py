"""The model in the record of a decision."""

from dataclasses import replace

import pytest

from sidecar.core.request import requested_model
from sidecar.core.request.head import RequestHead
from tests.support.invocations import FROM_BODY, with_model

HEAD = RequestHead(b"POST", b"/", b"/v1/chat/completions", ())
IN_HEADER = ((b"x-model", b"a"),)


@pytest.mark.parametrize(
    ("changes", "model"),
    [
        ({}, ""),
        ({"model": b"a"}, "a"),
        ({"headers": IN_HEADER}, "a"),
        ({"headers": IN_HEADER * 2}, ""),
        ({"headers": IN_HEADER, "model": b"b"}, ""),
        ({"path": b"/v2/models/a/versions/3/infer"}, "a"),
        ({"path": b"/v1/models/a:predict"}, "a"),
        ({"path": b"/v1/models/org/a:8b"}, "org/a:8b"),
        ({"path": b"/v1/models/"}, ""),
        ({"path": b"/v2/models/b/infer", "headers": IN_HEADER}, ""),
        ({"path": "/v1/models/ä\x1b\x7f".encode()}, r"\xe4\x1b\x7f"),
        ({"model": b"a" * 129}, "a" * 125 + "..."),
    ],
)
def test_only_a_certain_model_is_recorded_as_short_printable_text(changes, model):
    head = replace(HEAD, **{key: value for key, value in changes.items() if key != "model"})
    head = with_model(head, changes.get("model"))
    found = requested_model.find(
        FROM_BODY, head, FROM_BODY.resolve(head, b"x-model"), reads_path=True
    )
    assert requested_model.recorded_names(found) == model
