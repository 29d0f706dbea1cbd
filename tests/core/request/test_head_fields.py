"""Sources in the path and the query."""

from urllib.parse import parse_qs

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.request.body.problem import UnreadableError
from sidecar.core.request.head import RequestHead
from sidecar.core.request.head_fields import HeadFields
from sidecar.core.request.source_body import SourceBody

PATHS = ("/m/{model}", "/m/{model}:*", "/n/{model}/**")
FIELDS = HeadFields([SourceBody(query="model"), *(SourceBody(path=one) for one in PATHS)])
pieces = st.sampled_from(["model", "%6dodel", "Model", "=", "=", "&", ";", "+", "%2", "0", "a"])


def values(target):
    head = RequestHead(b"GET", target.encode(), target.partition("?")[0].encode(), ())
    return [value.decode() for _, value in FIELDS.read(head)]


@given(st.lists(pieces, max_size=9).map("".join), st.sampled_from("&;"))
def test_a_query_is_read_as_servers_read_it_or_not_at_all(query, separator):
    try:
        found = values(f"/?{query}")
    except UnreadableError:
        return
    if separator == "&" or "&" not in query:
        theirs = parse_qs(query, keep_blank_values=True, separator=separator)
        assert found == theirs.get("model", [])


@pytest.mark.parametrize(
    ("path", "found"),
    [("/other", []), ("/m/a", ["a"]), ("/n/a:1", ["a:1"]), ("/n/a/b/c", ["a"])],
)
def test_a_path_names_the_model_in_one_segment(path, found):
    assert values(path) == found


@pytest.mark.parametrize("path", ["/m/a/b", "/m/%61", "//m/a", "/x/../m/a", "/M/a", "/n/a;b/c"])
def test_a_path_that_a_server_may_read_differently_is_refused(path):
    with pytest.raises(UnreadableError):
        values(path)
