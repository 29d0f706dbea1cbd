"""The InferenceClient of huggingface_hub, with TGI's own API or with its chat API."""

import sys

from huggingface_hub import InferenceClient
from steps import URL, follow, messages

client = InferenceClient(base_url=URL, token="none")


def chat_stream(word):
    for chunk in client.chat_completion(messages(word), stream=True):
        yield chunk.choices[0].delta.content


CALLS = {
    "generate": {
        "call": lambda: client.text_generation("call"),
        "stream": lambda word: client.text_generation(word, stream=True),
    },
    "chat": {
        "call": lambda: client.chat_completion(messages("call")).choices[0].message.content,
        "stream": chat_stream,
    },
}
follow(
    "huggingface_hub",
    forbidden=lambda: InferenceClient(f"{URL}/invocations", token="none").text_generation("call"),
    **CALLS[sys.argv[2]],
)
