"""The OpenAI SDK."""

from openai import OpenAI
from steps import URL, follow, messages

client = OpenAI(base_url=f"{URL}/v1", api_key="none")
create = client.chat.completions.create


def stream(word):
    for chunk in create(model="m", messages=messages(word), stream=True):
        yield chunk.choices[0].delta.content


follow(
    "openai",
    call=lambda: create(model="m", messages=messages("call")).choices[0].message.content,
    stream=stream,
    forbidden=lambda: client.models.delete("m"),
)
