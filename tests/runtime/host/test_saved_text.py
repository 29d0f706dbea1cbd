"""Files mean the same after an editor has saved them."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core import canonical
from sidecar.runtime.host import saved_text
from tests.support.saved_forms import each_json_form, each_text_form

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(1 - 2**53, 2**53 - 1) | st.text(),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(st.characters(codec="ascii")), inner),
    max_leaves=6,
)


@each_text_form
def test_every_form_has_the_same_text(save):
    assert saved_text.decode(save("a: \xe9\nb: 2\n")).strip() == "a: \xe9\nb: 2"
    assert saved_text.filled_lines(save(" one \n\t\ntwo\n")) == [b"one", b"two"]


def test_utf_32_is_not_taken_for_utf_16():
    assert saved_text.decode("a\rb".encode("utf-32")) == "a\nb"


def test_a_code_page_is_not_guessed():
    with pytest.raises(UnicodeDecodeError):
        saved_text.decode(b"caf\xe9")
    assert saved_text.filled_lines(b"caf\xe9\n") == [b"caf\xe9\n"]


@each_json_form
def test_every_form_of_json_becomes_canonical(save):
    text = '{"a":"\xe9\\r\\n","b":[1,null]}'
    assert saved_text.compact_json(save(text + "\n")) == text.encode()


@given(VALUES)
def test_compact_json_agrees_with_the_canonical_encoder(value):
    wanted = canonical.encode(value)
    assert saved_text.compact_json(wanted) == wanted
    assert saved_text.compact_json(json.dumps(value, indent=2).encode()) == wanted


@pytest.mark.parametrize(
    "raw",
    [b"", b"a: 1", b'{"a": 1, "a": 2}', b"{} {}", b'[ "\\ud800"]', b"\xff", b"[" * 100_000],
    ids=lambda raw: repr(raw[:20]),
)
def test_a_file_without_exactly_one_meaning_is_unchanged(raw):
    assert saved_text.compact_json(raw) == raw
