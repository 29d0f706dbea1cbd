"""The server of llama.cpp with a tiny model of random weights, and the client of OpenAI."""

import os
import sys


def serve(port):
    import tiny_model

    tiny_model.write("tiny.gguf")
    os.execvp("llama-server", [
        "llama-server", "--model", "tiny.gguf", "--alias", "tiny", "--chat-template", "chatml",
        "--host", "127.0.0.1", "--port", port, "--offline", "--threads", "1",
        # With one slot, the next request works only if a cut stream has released the slot.
        "--parallel", "1",
    ])  # fmt: skip


def ask(url):
    import openai

    client = openai.OpenAI(base_url=f"{url}/v1", api_key="unused", max_retries=0)
    request = {
        "model": client.models.list().data[0].id,
        "messages": [{"role": "user", "content": "Hello"}],
        "extra_body": {"grammar": 'root ::= "open"'},  # random weights would give random bytes
    }
    assert client.chat.completions.create(**request).choices[0].message.content == "open"
    events = client.chat.completions.create(**request, stream=True)
    assert "".join(one.delta.content or "" for event in events for one in event.choices) == "open"


if __name__ == "__main__":
    {"serve": serve, "ask": ask}[sys.argv[1]](*sys.argv[2:])
