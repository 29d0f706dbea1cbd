"""Spellings of the names of models."""

from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.request import model_names
from sidecar.core.request.model_names import Spelling

SERVER = Spelling(ignores_case=True, prefixes=(b"hub/", b"all/"), suffixes=(b":x", b":latest"))
parts = st.sampled_from(["a", "B", "hub/", "all/", ":x", ":latest", "@", "/"])
names = st.lists(parts, min_size=1, max_size=5).map(lambda one: "".join(one).encode())


@given(names, names)
def test_a_halt_covers_each_name_that_the_service_takes_for_the_same(one, other):
    covers = model_names.covers(one, other, SERVER)
    assert covers == model_names.covers(other, one, SERVER)
    assert covers or SERVER.normal(one) != SERVER.normal(other)


@given(names)
def test_no_name_becomes_empty(name):
    assert SERVER.normal(name)


def test_each_affix_is_removed_once_and_in_order():
    assert SERVER.normal(b"Hub/all/A:latest:x") == b"a"
    assert SERVER.normal(b"all/hub/a:x:latest") == b"hub/a:x"
