"""Classification of header names."""

import pytest

from sidecar.core.reason import ProtocolError
from sidecar.gate.proxy.http1 import header_names
from sidecar.gate.proxy.http1.header_names import NAMES_MAX, Names, options


@pytest.mark.parametrize(
    ("raw", "kind"),
    [
        (b"X-Y", header_names.PLAIN), (b"x_y", header_names.PLAIN), (b"Host", header_names.HOST),
        (b"X-EpochGate-Epoch", header_names.DROPPED), (b"x_epochgate_epoch", header_names.DROPPED),
        (b"X-EPOCHGATE", header_names.DROPPED), (b"Proxy-Authorization", header_names.DROPPED),
        (b"Proxy", header_names.DROPPED), (b"Transfer_Encoding", header_names.INVALID),
        (b"h\xe9", header_names.INVALID), (b"a b", header_names.INVALID),
        (b"a" * 11, header_names.PLAIN), (b"a" * 65, header_names.TOO_LONG),
    ],
)  # fmt: skip
def test_each_header_name_has_its_kind(raw: bytes, kind: int) -> None:
    assert Names(header_names.REQUEST, 64)[raw][1] == kind


def test_the_cache_of_header_names_is_limited() -> None:
    names = Names(header_names.REQUEST, 64)
    for number in range(3 * NAMES_MAX):
        assert names[b"x-%d" % number] == (b"x-%d" % number, header_names.PLAIN)
        assert len(names) <= NAMES_MAX


def test_connection_options_are_returned_in_lower_case_without_empty_ones() -> None:
    assert options([b"Close, ,X-A", b"keep-alive"]) == {b"close", b"x-a", b"keep-alive"}


@pytest.mark.parametrize("value", [b"Cookie", b"x_forwarded_for", b"X-Epochgate-A", b"a b"])
def test_connection_cannot_list_protected_headers(value: bytes) -> None:
    with pytest.raises(ProtocolError):
        options([b"close", value])
