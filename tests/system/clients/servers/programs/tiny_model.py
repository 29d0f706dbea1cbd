"""Write a language model with random weights, which writes letters without end.

python tiny_model.py FILE [TITLE]
"""

import string
import sys

import gguf
import numpy as np

WIDTH = 64
CONTEXT = 65_536  # a stream has to last until a halt arrives
SPECIAL = ("<unk>", "<s>", "</s>")


def random_weights(shape):
    return np.random.default_rng(1).random(shape, np.float32) / 10


def embeddings():
    """Return weights with which each letter is far more likely than any other token."""
    weights = random_weights((len(SPECIAL) + 256, WIDTH))
    weights[[len(SPECIAL) + ord(letter) for letter in string.ascii_letters]] += 10
    return weights


def write(path, title=None):
    model = gguf.GGUFWriter(path, "llama")
    if title:  # gives the file another digest
        model.add_name(title)
    model.add_context_length(CONTEXT)
    model.add_embedding_length(WIDTH)
    model.add_feed_forward_length(WIDTH)
    model.add_block_count(1)
    model.add_head_count(1)
    model.add_layer_norm_rms_eps(1e-5)
    model.add_tokenizer_model("llama")
    model.add_token_list([*SPECIAL, *(f"<0x{byte:02X}>" for byte in range(256))])
    kinds = gguf.TokenType
    model.add_token_types([kinds.UNKNOWN, kinds.CONTROL, kinds.CONTROL, *[kinds.BYTE] * 256])
    model.add_tensor("token_embd.weight", embeddings())
    for name in ("output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"):
        model.add_tensor(f"{name}.weight", random_weights(WIDTH))
    for name in ("attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"):
        model.add_tensor(f"blk.0.{name}.weight", random_weights((WIDTH, WIDTH)))
    model.write_header_to_file()
    model.write_kv_data_to_file()
    model.write_tensors_to_file()
    model.close()


if __name__ == "__main__":
    write(*sys.argv[1:])
