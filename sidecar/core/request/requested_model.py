"""The model that a request asks for, as the record of its decision names it.

* The model comes from the body if the policy reads it there, from the header that the route table
  names, or from a path below `/v1/models/` or `/v2/models/` (KServe, Triton, TensorFlow Serving).
* If two of these places name different models, none is recorded.
* The name is what the client says. The digests of the models that run are in `runtime` records.
"""

import re
from functools import lru_cache

from sidecar import escape
from sidecar.core.request.head import RequestHead, has_model_conflict, model_of

MODEL_PATHS = (b"/v1/models/", b"/v2/models/")
NAME_MAX = 128  # characters; a longer name is cut, and ends with three dots

# What follows the name in the paths of these servers. A name can itself contain slashes and colons.
_IN_PATH = re.compile(
    rb"/v[12]/models/(.+?)(?:/(?:versions|labels)/[^/:]+)?"
    rb"(?::(?:predict|explain|classify|regress)"
    rb"|/(?:infer|ready|config|stats|metadata|generate|generate_stream))?/?"
)


def find(head: RequestHead, header: bytes | None, *, reads_path: bool) -> str:
    """Return the model of a request as it is recorded, or an empty string if it is not certain.

    Args:
        head: The request head.
        header: Header that names the model according to the signed route table, or None.
        reads_path: False if no part of the path may be recorded.
    """
    model = model_of(head, header)
    if reads_path and head.path.startswith(MODEL_PATHS):
        in_path = _IN_PATH.fullmatch(head.path)
        if in_path is not None:
            if model not in (b"", in_path[1]) or has_model_conflict(head, header):
                return ""
            model = in_path[1]
    return recorded_name(model[: NAME_MAX + 1]) if model else ""


@lru_cache(maxsize=256)
def recorded_name(model: bytes) -> str:
    """Return a name as printable ASCII of limited length."""
    text = escape.ascii_text(model.decode(errors="backslashreplace"))
    return text if len(text) <= NAME_MAX else text[: NAME_MAX - 3] + "..."
