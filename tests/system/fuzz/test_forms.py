"""The reader of forms against Starlette, on drawn forms. The checks must notice planted faults."""

import random

import pytest

from sidecar.core.request.body import decompression, form_fields
from tests.system.fuzz import forms


def test_the_seeds_are_read():
    assert all(forms.our_fields(data) for data in forms.FORMS)
    assert all(forms.our_content(data) for data in forms.COMPRESSED)


def compare_drawn_forms():
    rng = random.Random(1)
    read = 0
    for _ in range(1500):
        data = forms.drawn_form(rng)
        if (ours := forms.our_fields(data)) is not None:
            assert forms.starlette_fields(data) == ours, data
            read += 1
    return read


def test_starlette_finds_the_same_fields_in_each_form_that_is_read():
    assert compare_drawn_forms() > 200


def test_a_file_that_is_taken_for_a_field_is_detected(monkeypatch):
    plain = form_fields._read_headers
    monkeypatch.setattr(
        form_fields, "_read_headers", lambda block: plain(block.partition(b"; filename")[0])
    )
    with pytest.raises(AssertionError):
        compare_drawn_forms()


def test_a_second_member_that_is_ignored_is_detected(monkeypatch):
    monkeypatch.setattr(decompression._Gzip, "has_ended", lambda self: self._decoder.eof)
    with pytest.raises(AssertionError):
        forms.check_compressed(forms.COMPRESSED[0] * 2)
