"""The names of the keys that pods write."""

import pytest

from sidecar.core.peers import pod_keys
from sidecar.core.peers.pod_keys import Kind, ParsedKey, PodKeys
from tests.support import covering

NAME = "0123456789abcdef" * 2
POD = PodKeys("test", "chat", NAME)


def test_the_keys_of_a_pod_are_below_the_prefix_of_its_service() -> None:
    start = f"eg:{{test}}:pod:chat:{NAME}"
    assert (POD.report, POD.nonce, POD.log(12)) == (
        f"{start}:report", f"{start}:nonce", f"{start}:log:12",
    )  # fmt: skip
    assert pod_keys.parse_key("test", POD.report.encode()) == ParsedKey(POD, Kind.REPORT)
    assert pod_keys.parse_key("test", POD.nonce.encode()) == ParsedKey(POD, Kind.NONCE)
    assert pod_keys.parse_key("test", POD.log(12).encode()) == ParsedKey(POD, Kind.LOG, 12)


@pytest.mark.parametrize(
    "key",
    [
        POD.report + "\n", POD.report + ":x", POD.log(1) + "0000", POD.log(0) + "1",
        PodKeys("other", "chat", NAME).report, PodKeys("test", "a:b", NAME).report,
        PodKeys("test", "chat", NAME[1:]).nonce, PodKeys("test", "\x1b", NAME).nonce,
    ],
)  # fmt: skip
def test_a_key_that_no_sidecar_writes_is_not_parsed(key: str) -> None:
    assert pod_keys.parse_key("test", key.encode()) is None


def test_the_secret_name_depends_on_key_domain_and_peer_and_not_on_the_process() -> None:
    def name(number: int, domain: str, peer: str, boot_id: str = "ab" * 16) -> str:
        return covering.identity(number, boot_id=boot_id).pod_keys(domain, peer).name

    names = {name(1, "test", "a"), name(2, "test", "a"), name(1, "t", "a"), name(1, "test", "b")}
    assert len(names) == 4
    assert (
        name(1, "test", "a", "cd" * 16)
        == name(1, "test", "a")
        == "5e7caba4894f029c1c57f4f362ea476f"
    )


def test_the_secret_name_is_not_printed() -> None:
    assert NAME not in repr(ParsedKey(POD, Kind.REPORT))
