"""Find the tokens in a streamed response, and notice if the stream is incomplete.

A token is an event that carries text, as the client receives it. A tokenizer would count other
pieces than the server has sent, and so report wrong times between them.
"""

import json
from collections.abc import Iterator, Sequence

EVENT_STREAM = "text/event-stream"
_JSON_LINES = ("application/x-ndjson", "application/jsonl")
# Where the formats of OpenAI, Anthropic, Ollama, TGI and Triton put generated text.
_TEXT_KEYS = (
    "choices",
    "delta",
    "message",
    "token",
    "content",
    "text",
    "text_output",
    "response",
    "reasoning",
    "reasoning_content",
    "thinking",
    "tool_calls",
    "function",
    "arguments",
)

Chunks = Sequence[tuple[float, bytes]]  # the time of arrival in ms, and the bytes


class StreamError(Exception):
    """The stream reports an error, or ends too early."""


def token_times(media_type: str, chunks: Chunks) -> list[float]:
    """Return when each token had arrived completely; nothing if the response is no stream.

    Raises:
        StreamError: the stream is incomplete.
    """
    if media_type != EVENT_STREAM and media_type not in _JSON_LINES:
        return []
    times, needs_end, has_end = [], False, False
    for at_ms, raw in _events(chunks) if media_type == EVENT_STREAM else _lines(chunks):
        if raw == b"[DONE]":
            has_end = True
            continue
        event = _parse(raw)
        if isinstance(event, dict):
            if event.get("error"):
                raise StreamError(f"the stream reports an error: {error_text(raw)}")
            needs_end |= "choices" in event or "done" in event
            has_end |= _is_last(event)
            if str(event.get("type")).endswith(".done"):  # it repeats the text of earlier events
                continue
        if _has_text(event):
            times.append(at_ms)
    if needs_end and not has_end:
        raise StreamError(f"the stream ends after {len(times)} tokens, without its last event")
    return times


def error_text(body: bytes) -> str:
    """Return the message of an error in the format of OpenAI, or else the start of the body."""
    value = _parse(body)
    for key in ("error", "message"):
        value = value.get(key, value) if isinstance(value, dict) else value
    return " ".join(str(value).split())[:200]


def _parse(raw: bytes) -> object:
    try:
        return json.loads(raw)
    except (ValueError, RecursionError):
        return raw.decode(errors="replace")


def _lines(chunks: Chunks) -> Iterator[tuple[float, bytes]]:
    rest = b""
    for at_ms, data in chunks:
        *lines, rest = (rest + data).split(b"\n")
        yield from ((at_ms, line.removesuffix(b"\r")) for line in lines)
    if chunks:  # some servers leave out the last line ends
        yield from ((chunks[-1][0], line) for line in (rest, b""))


def _events(chunks: Chunks) -> Iterator[tuple[float, bytes]]:
    data: list[bytes] = []
    for at_ms, line in _lines(chunks):
        if line.startswith(b"data:"):
            data.append(line.removeprefix(b"data:").removeprefix(b" "))
        elif not line and data:
            yield at_ms, b"\n".join(data)
            data = []


def _is_last(event: dict[str, object]) -> bool:
    choices = event.get("choices")
    if isinstance(choices, list):
        return any(isinstance(one, dict) and one.get("finish_reason") for one in choices)
    return bool(event.get("done"))


def _has_text(event: object) -> bool:
    values = [event]
    while values:
        value = values.pop()
        if isinstance(value, dict):
            values += [value[key] for key in _TEXT_KEYS if key in value]
        elif isinstance(value, list):
            values += value
        elif isinstance(value, str) and value:
            return True
    return False
