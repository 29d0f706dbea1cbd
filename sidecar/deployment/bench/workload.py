"""The request that a benchmark sends again and again."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from sidecar.audit.read.request_rate import BENCH_TRACE_PREFIX
from sidecar.runtime.host.randomness import fresh_bytes

CHAT_PATH = "/v1/chat/completions"
_PROMPT = "Write a long story about a lighthouse, with at least one thousand words."
_TRACE_DIGITS = 32


@dataclass(frozen=True, slots=True)
class Workload:
    """A request.

    Attributes:
        path: Its path and query.
        body: A JSON value, or bytes that are sent as they are; None for a GET request.
        headers: The user's own headers, with names in lower case.
    """

    path: str
    body: Any = None
    headers: Mapping[str, str] = field(default_factory=dict)

    @property
    def method(self) -> str:
        """GET or POST."""
        return "GET" if self.body is None else "POST"

    def make(self) -> tuple[dict[str, str], bytes | None]:
        """Return the headers and the body of one request.

        Each prompt begins with a random number of the same length. Otherwise the second turn of a
        pair would be answered from the prefix cache of the server.
        """
        trace = (BENCH_TRACE_PREFIX + fresh_bytes(16).hex())[:_TRACE_DIGITS]
        headers = {**self.headers, "traceparent": f"00-{trace}-{fresh_bytes(8).hex()}-00"}
        headers.setdefault("x-epochgate-test", "bench")  # the audit log shows it as a test
        headers.setdefault("accept-encoding", "identity")  # compression can hold events back
        if self.body is None or isinstance(self.body, bytes):
            return headers, self.body
        headers.setdefault("content-type", "application/json")
        word = f"{int.from_bytes(fresh_bytes(8)) % 10**9:09}"
        return headers, json.dumps(_with_prefix(self.body, word)).encode()


def chat_body(model: str, tokens: int) -> dict[str, Any]:
    """Return the body of a streamed chat completion."""
    return {
        "model": model,
        "messages": [{"role": "user", "content": _PROMPT}],
        "max_tokens": tokens,
        "temperature": 0,
        "stream": True,
    }


def _with_prefix(value: object, word: str) -> object:
    if isinstance(value, str):
        return f"{word} {value}"
    if isinstance(value, list) and value:
        return [_with_prefix(value[0], word), *value[1:]]
    if isinstance(value, dict):
        for key in ("messages", "content", "text", "prompt", "input", "inputs", "text_input"):
            if key in value:
                return {**value, key: _with_prefix(value[key], word)}
    return value
