"""The server of llama.cpp with a tiny model of random weights, and the client of OpenAI."""

import os
import sys

WIDTH = 64


def write_model(path):
    import gguf
    import numpy as np

    tokens = ["<unk>", "<s>", "</s>", *(f"<0x{byte:02X}>" for byte in range(256))]
    model = gguf.GGUFWriter(path, "llama")
    model.add_context_length(512)
    model.add_embedding_length(WIDTH)
    model.add_feed_forward_length(WIDTH)
    model.add_block_count(1)
    model.add_head_count(1)
    model.add_layer_norm_rms_eps(1e-5)
    model.add_tokenizer_model("llama")
    model.add_token_list(tokens)
    kinds = gguf.TokenType
    model.add_token_types([kinds.UNKNOWN, kinds.CONTROL, kinds.CONTROL, *[kinds.BYTE] * 256])
    shapes = {"token_embd": (len(tokens), WIDTH)}
    shapes |= dict.fromkeys(("output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"), WIDTH)
    for name in ("attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"):
        shapes[f"blk.0.{name}"] = (WIDTH, WIDTH)
    for name, shape in shapes.items():
        model.add_tensor(f"{name}.weight", np.random.default_rng(1).random(shape, np.float32) / 10)
    model.write_header_to_file()
    model.write_kv_data_to_file()
    model.write_tensors_to_file()
    model.close()


def serve(port):
    write_model("tiny.gguf")
    options = [
        "--model",
        "tiny.gguf",
        "--port",
        port,
        "--threads",
        "1",
        "--chat-template",
        "chatml",
    ]
    os.execvp("llama-server", ["llama-server", *options])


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
