"""Inputs that fuzzing found: one text file for each decoder, one input per line.

A line is the input as Python writes it inside of quotation marks, so that changes can be reviewed.
"""

import ast
from pathlib import Path

FOLDER = Path(__file__).parent / "corpus"


def load(target: str) -> list[bytes]:
    """Return the stored inputs, or none for a decoder without a file."""
    path = FOLDER / f"{target}.txt"
    if not path.exists():
        return []
    return [unwritten(line) for line in path.read_text("ascii").splitlines()]


def store(target: str, inputs: list[bytes]) -> None:
    """Replace the stored inputs, and sort them by length."""
    lines = sorted({written(data) for data in inputs}, key=lambda line: (len(line), line))
    (FOLDER / f"{target}.txt").write_text("".join(f"{line}\n" for line in lines), "ascii")


def written(data: bytes) -> str:
    """Return an input as one line of ASCII."""
    return repr(b'"' + data)[
        3:-1
    ]  # with a quotation mark in it, repr always chooses the same kind of quotes


def unwritten(line: str) -> bytes:
    """Return the input of a line."""
    return bytes(ast.literal_eval(f"b'{line}'"))
