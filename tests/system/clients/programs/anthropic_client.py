"""The Anthropic SDK. Its beta calls add `?beta=true` to the path."""

from anthropic import Anthropic
from steps import URL, follow, messages

client = Anthropic(base_url=URL, api_key="none")
OPTIONS = {"model": "m", "max_tokens": 8}


def stream(word):
    with client.messages.stream(messages=messages(word), **OPTIONS) as events:
        yield from events.text_stream


follow(
    "anthropic",
    call=lambda: client.beta.messages.create(messages=messages("call"), **OPTIONS).content[0].text,
    stream=stream,
    forbidden=lambda: client.messages.batches.delete("b1"),
)
