"""Each word of `hide` removes its own kind of text, and nothing else."""

import base64

import pytest

from sidecar.console.server.hidden import Hidden
from sidecar.core.objects.trust import Revoked
from tests.console.server.served import serve
from tests.support import builders

RECORD = {
    "path": "/PATH", "headers": {"x-a": "HEADER"}, "annotations": {"a": "COMPUTED"},
    "detail": {"reason": "WRITTEN"}, "reason": "EG204",
}  # fmt: skip


@pytest.mark.parametrize(
    ("words", "shown"),
    [
        ([], "PATH HEADER COMPUTED WRITTEN EG204"),
        (["paths"], "HEADER WRITTEN EG204"),
        (["headers"], "PATH WRITTEN EG204"),
        (["reasons"], "PATH HEADER COMPUTED EG204"),
    ],
)
def test_a_record_loses_only_what_is_hidden(words, shown):
    text = str(Hidden.of(words).record(RECORD))
    everything = ("PATH", "HEADER", "COMPUTED", "WRITTEN", "EG204")
    assert [word for word in everything if word in text] == shown.split()


@pytest.mark.parametrize("word", ["paths", "reasons"])
async def test_a_trust_document_with_a_hidden_reason_is_withheld(word):
    trust = builders.make_trust(revoked=(Revoked(keyid="0" * 64, reason="stolen", at=1),))
    async with serve(trust=trust, hide=(word,)) as served:
        answer = await served.json("/api/trust")
    (document,) = answer["chain"]
    if word == "reasons":
        assert (document["envelope"], "hides reasons" in answer["withheld"]) == (None, True)
    else:
        assert (base64.b64decode(document["envelope"]), answer["withheld"]) == (trust.raw, None)
