"""Ollama's SDK."""

from ollama import Client
from steps import URL, follow, messages

client = Client(host=URL)

follow(
    "ollama",
    call=lambda: client.chat("m", messages("call")).message.content,
    stream=lambda word: (
        one.message.content for one in client.chat("m", messages(word), stream=True)
    ),
    forbidden=lambda: client.delete("m"),
)
