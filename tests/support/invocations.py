"""Requests whose bodies were read by a policy with `model: {from: body}`."""

import json
from dataclasses import replace

import msgspec

from sidecar.core import canonical
from sidecar.core.request.source_body import ModelBody
from sidecar.core.request.sources import Sources
from sidecar.core.rules import policy

FROM_BODY = Sources(ModelBody(max_bytes=1024))


def with_model(head, model):
    """Return the head after a body with this model was read; b"": it names none; None: no body."""
    if model is None:
        return replace(head, has_body=False)
    fields = (("model", json.dumps(model.decode()).encode()),) if model else ()
    return replace(head, invocation=FROM_BODY.combine(head, (fields,), is_form=False))


def reading(snapshot):
    """Return the snapshot with a policy that also reads the model from the body."""
    body = canonical.load(snapshot.policy.raw, policy.PolicyBody, policy.MAX_BYTES)
    body = msgspec.structs.replace(body, model=ModelBody(max_bytes=1024))
    return replace(snapshot, policy=policy.parse(canonical.dump(body)))
