"""Triton's HTTP client. It has no streams, so the halt cuts an ordinary response."""

import numpy as np
from steps import URL, follow
from tritonclient.http import InferenceServerClient, InferInput

client = InferenceServerClient(URL.removeprefix("http://"))


def infer(word):
    text = InferInput("text", [1], "BYTES")
    text.set_data_from_numpy(np.array([word], dtype=object), binary_data=False)
    return client.infer("m", [text]).as_numpy("text")[0]


follow(
    "tritonclient",
    call=lambda: infer("call"),
    stream=lambda word: [infer(word)],
    forbidden=lambda: client.unload_model("m"),
)
