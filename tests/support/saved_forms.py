"""The forms in which editors, shells and formatters save a file without changing its meaning."""

import json

import pytest

TEXT = {
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "crlf": lambda text: text.replace("\n", "\r\n").encode(),
    "powershell": lambda text: (text + "\n").replace("\n", "\r\n").encode("utf-16"),
    "utf-16 without a mark": lambda text: text.encode("utf-16-be"),
    "blank lines": lambda text: f"\n{text}\n\n".encode(),
    "no last line end": lambda text: text.rstrip("\n").encode(),
}
JSON = {
    **TEXT,
    "indented": lambda text: json.dumps(json.loads(text), indent="\t").encode(),
    "reordered": lambda text: json.dumps(dict(reversed(json.loads(text).items()))).encode(),
}

# Each gives a test the argument `save`, a function from the text to the bytes of the file.
each_text_form = pytest.mark.parametrize("save", TEXT.values(), ids=list(TEXT))
each_json_form = pytest.mark.parametrize("save", JSON.values(), ids=list(JSON))
