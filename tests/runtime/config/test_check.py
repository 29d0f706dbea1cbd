"""What must hold between values, and between a file and the signed trust document."""

import re
from pathlib import Path

import pytest

from sidecar.core.objects.trust import Limits, Quorum, Trust
from sidecar.runtime.config.check import against_trust, guarantee
from sidecar.runtime.config.problem import ConfigError, Problem
from sidecar.runtime.config.read import read_authority, read_sidecar
from sidecar.runtime.config.sections import AuthorityConfig, SidecarConfig
from tests.runtime.config.builders import AUTHORITY, SIDECAR, write
from tests.support import builders


def sidecar(folder: Path, text: str = SIDECAR, **variables: str) -> SidecarConfig:
    environment = {f"EPOCHGATE_{name}": value for name, value in variables.items()}
    return read_sidecar(write(folder, text), environment).config


def authority(folder: Path, **variables: str) -> AuthorityConfig:
    environment = {f"EPOCHGATE_{name}": value for name, value in variables.items()}
    return read_authority(write(folder, AUTHORITY), environment).config


def refused(folder: Path, text: str = SIDECAR, **variables: str) -> dict[str, str]:
    with pytest.raises(ConfigError) as error:
        sidecar(folder, text, **variables)
    return {problem.path: problem.message for problem in error.value.problems}


def test_two_peers_may_not_share_an_id_or_a_server(tmp_path: Path) -> None:
    found = refused(tmp_path, SIDECAR.replace("id: r2", "id: r1"))
    assert list(found) == ["spec.sync.peers[1].id"]
    # Another database of the same server is still one server and would be two votes.
    found = refused(tmp_path, SIDECAR.replace(":6380", ":6379/1"))
    assert found == {"spec.sync.peers[1].url": "is the same server as peer 'r1'"}


@pytest.mark.parametrize("quorum", ["1", "4"])
def test_a_quorum_must_be_a_majority_of_the_peers(quorum: str, tmp_path: Path) -> None:
    assert list(refused(tmp_path, SYNC__QUORUM=quorum)) == ["spec.sync.quorum"]


@pytest.mark.parametrize("quorum", ["2", "3"])
def test_a_majority_is_accepted(quorum: str, tmp_path: Path) -> None:
    assert sidecar(tmp_path, SYNC__QUORUM=quorum).sync.quorum == int(quorum)


def test_half_of_an_even_number_of_peers_is_refused_as_quorum(tmp_path: Path) -> None:
    text = SIDECAR.replace('      - {id: r3, url: "redis://ops@[::1]:6381/2"}\n', "")
    assert "must be 2 to 2" in refused(tmp_path, text, SYNC__QUORUM="1")["spec.sync.quorum"]


def test_a_skew_as_long_as_a_lease_is_refused(tmp_path: Path) -> None:
    assert "less than sync.ttl" in refused(tmp_path, SYNC__SKEW="4s")["spec.sync.skew"]


def test_a_timeout_above_a_quarter_of_ttl_is_refused(tmp_path: Path) -> None:
    assert "1000 ms" in refused(tmp_path, SYNC__TIMEOUT="1001ms")["spec.sync.timeout"]
    assert sidecar(tmp_path, SYNC__TIMEOUT="1s").sync.timeout_ms == 1000


def test_a_ttl_too_short_for_the_poll_interval_is_refused(tmp_path: Path) -> None:
    """A poll longer than what a beat is worth would flap between running and contained."""
    assert "is too short" in refused(tmp_path, SYNC__POLL="4s")["spec.sync.ttl"]


def test_unsynced_max_below_the_sync_period_is_refused(tmp_path: Path) -> None:
    found = refused(tmp_path, AUDIT__SYNC_PERIOD="2s", AUDIT__UNSYNCED_MAX="1s")
    assert list(found) == ["spec.audit.unsyncedMax"]


def test_pruning_at_the_budget_needs_a_budget(tmp_path: Path) -> None:
    found = refused(tmp_path, AUDIT__WHEN_FULL="prune")
    assert "set audit.diskBudget" in found["spec.audit.whenFull"]


def test_a_disk_budget_below_four_segments_is_refused(tmp_path: Path) -> None:
    found = refused(tmp_path, AUDIT__DISK_BUDGET="255MiB")
    assert found == {
        "spec.audit.diskBudget": "must be 0 or at least 4 times audit.segmentSize (268435456 bytes)"
        "; raise it, or lower audit.segmentSize"
    }
    read = sidecar(tmp_path, AUDIT__DISK_BUDGET="256MiB", AUDIT__RETENTION="720h").audit
    assert (read.disk_budget_bytes, read.retention_ms) == (256 * 1024**2, 720 * 3_600_000)
    read = sidecar(tmp_path, AUDIT__DISK_BUDGET="4MiB", AUDIT__SEGMENT_SIZE="1MiB").audit
    assert read.disk_budget_bytes == 4 * read.segment_bytes


def test_a_retention_below_an_hour_is_refused(tmp_path: Path) -> None:
    assert list(refused(tmp_path, AUDIT__RETENTION="59m")) == ["spec.audit.retention"]
    assert sidecar(tmp_path, AUDIT__RETENTION="0").audit.retention_ms == 0


def test_limits_for_parts_of_a_head_above_the_head_limit_are_refused(tmp_path: Path) -> None:
    found = refused(tmp_path, LIMITS__HEAD="4KiB", LIMITS__FIELD_NAME="8KiB")
    assert list(found) == ["spec.limits.target", "spec.limits.fieldName"]


def test_the_same_address_for_requests_and_status_is_refused(tmp_path: Path) -> None:
    found = refused(tmp_path, LISTEN__STATUS="127.0.0.1:17001")
    assert list(found) == ["spec.listen.status"]
    free = "127.0.0.1:0"
    assert sidecar(tmp_path, LISTEN__STATUS=free, LISTEN__INBOUND=free).status.port == 0


def test_a_beat_ttl_that_cannot_bridge_three_lost_beats_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=re.escape("spec.beat.ttl: is too short")):
        authority(tmp_path, BEAT__INTERVAL="1s")


# --- against the trust document: n=3 r=2, ttl 4000 ms, skew 500 ms, drift 2000 ppm ---


@pytest.fixture
def trust() -> Trust:
    return builders.make_trust()


def test_a_configuration_that_equals_the_signed_limits_fits(tmp_path: Path, trust: Trust) -> None:
    assert against_trust(sidecar(tmp_path), trust, 500) == []
    assert against_trust(authority(tmp_path), trust, None) == []


@pytest.mark.parametrize(
    ("variable", "value", "path"),
    [
        ("SYNC__TTL", "4001ms", "spec.sync.ttl"),
        ("SYNC__SKEW", "499ms", "spec.sync.skew"),
        ("SYNC__DRIFT", "1999ppm", "spec.sync.drift"),
    ],
)
def test_a_local_value_less_restrictive_than_the_signed_one_is_refused(
    variable: str, value: str, path: str, tmp_path: Path, trust: Trust
) -> None:
    (problem,) = against_trust(sidecar(tmp_path, **{variable: value}), trust, None)
    assert problem.path == path
    assert "can only be more restrictive" in problem.message


def test_a_local_value_more_restrictive_than_the_signed_one_is_accepted(
    tmp_path: Path, trust: Trust
) -> None:
    config = sidecar(
        tmp_path, SYNC__TTL="3900ms", SYNC__SKEW="600ms", SYNC__DRIFT="3000ppm", SYNC__QUORUM="3"
    )
    assert against_trust(config, trust, 500) == []


def test_a_quorum_below_the_signed_one_is_refused(tmp_path: Path) -> None:
    strict = builders.make_trust(quorum=Quorum(n=3, r=3, w=3))
    (problem,) = against_trust(sidecar(tmp_path), strict, None)
    assert problem.path == "spec.sync.quorum"


def test_another_number_of_peers_is_refused(tmp_path: Path) -> None:
    five = builders.make_trust(quorum=Quorum(n=5, r=2, w=4))
    assert [p.path for p in against_trust(sidecar(tmp_path), five, None)] == ["spec.sync.peers"]
    assert [p.path for p in against_trust(authority(tmp_path), five, None)] == ["spec.peers"]


def test_an_interval_that_leases_cannot_bridge_is_refused(tmp_path: Path, trust: Trust) -> None:
    """Worth 4000 x 0.998 - 500 = 3492 ms; needed 4 x interval + 250 + 300 ms."""
    assert against_trust(sidecar(tmp_path), trust, 735) == []  # 3490 < 3492
    (problem,) = against_trust(sidecar(tmp_path), trust, 736)  # 3494
    assert problem.path == "spec.sync.ttl"
    assert "3492 ms" in problem.message


@pytest.mark.parametrize("freshness", ["nonce", "both"])
def test_with_nonces_a_lease_must_cover_two_polls_and_timeouts(
    tmp_path: Path, trust: Trust, freshness: str
) -> None:
    """Worth 4000 x 0.998 = 3992 ms; needed 4 x interval + 2 x (250 + 300) ms."""
    config = sidecar(tmp_path, SYNC__FRESHNESS=freshness)
    assert against_trust(config, trust, 722) == []  # 3988
    (problem,) = against_trust(config, trust, 723)  # 3992
    assert problem.path == "spec.sync.ttl"
    assert "3992 ms" in problem.message


def test_skew_does_not_shorten_a_lease_based_on_a_nonce(tmp_path: Path) -> None:
    assert "is too short" in refused(tmp_path, SYNC__SKEW="3500ms")["spec.sync.ttl"]
    assert sidecar(tmp_path, SYNC__SKEW="3500ms", SYNC__FRESHNESS="nonce").sync.skew_ms == 3500
    both = refused(tmp_path, SYNC__SKEW="3500ms", SYNC__FRESHNESS="both")
    assert "is too short" in both["spec.sync.ttl"]


def test_an_authority_is_checked_with_its_own_interval(tmp_path: Path, trust: Trust) -> None:
    assert against_trust(authority(tmp_path, BEAT__INTERVAL="822ms"), trust, None) == []
    (problem,) = against_trust(authority(tmp_path, BEAT__INTERVAL="823ms"), trust, None)
    assert problem.path == "spec.beat.ttl"


def test_a_silent_peer_must_not_delay_every_beat(tmp_path: Path, trust: Trust) -> None:
    """A beat reads all peers and then writes them; a silent one takes the whole limit each time."""
    same = {"BEAT__INTERVAL": "200ms"}
    assert against_trust(authority(tmp_path, BEAT__PUBLISH="100ms", **same), trust, None) == []
    (problem,) = against_trust(authority(tmp_path, BEAT__PUBLISH="101ms", **same), trust, None)
    assert problem.path == "spec.beat.publish"


def test_a_beat_longer_than_signed_is_refused(tmp_path: Path) -> None:
    short = builders.make_trust(limits=Limits(ttl_max_ms=3900, skew_max_ms=500, drift_ppm=2000))
    (problem,) = against_trust(authority(tmp_path), short, None)
    assert problem.path == "spec.beat.ttl"


def test_the_guarantee_uses_the_more_restrictive_value(tmp_path: Path, trust: Trust) -> None:
    promised = guarantee(sidecar(tmp_path, SYNC__TTL="3s", SYNC__SKEW="600ms"), trust)
    assert promised["superseded_epoch_honoured_ms_max"] == 3000
    assert (promised["skew_ms"], promised["drift_ppm"]) == (600, 2000)
    assert "min(local ttl 3000, signed ttl 4000) = 3000 ms" in str(promised["arithmetic"])
    assert "600 ms" in str(promised["assumes"])


@pytest.mark.parametrize(
    ("freshness", "assumed"),
    [("clock", "within 500 ms"), ("nonce", "nothing about wall clocks"), ("both", "nothing")],
)
def test_the_guarantee_states_its_assumptions(
    tmp_path: Path, trust: Trust, freshness: str, assumed: str
) -> None:
    promised = guarantee(sidecar(tmp_path, SYNC__FRESHNESS=freshness), trust)
    assert promised["freshness"] == freshness
    assert assumed in str(promised["assumes"])


@pytest.mark.parametrize(
    ("quorum", "hostile", "silent"), [(2, 0, 1), (3, 1, 0)], ids=["majority", "all"]
)
def test_the_guarantee_says_how_many_peers_may_lie_or_be_silent(
    tmp_path: Path, trust: Trust, quorum: int, hostile: int, silent: int
) -> None:
    """Of three, with two acknowledgements for what was written."""
    promised = guarantee(sidecar(tmp_path, SYNC__QUORUM=str(quorum)), trust)
    assert (promised["hostile_peers_max"], promised["silent_peers_max"]) == (hostile, silent)


TRANSPARENT = SIDECAR.replace('"127.0.0.1:17001"', '"[::]:17001", transparent: true')


def test_redirected_connections_need_a_listener_on_every_address(tmp_path: Path) -> None:
    assert sidecar(tmp_path, TRANSPARENT).proxy.transparent
    for inbound in ("127.0.0.1:17001", "unix:/run/in.sock", "localhost:17001"):
        found = refused(tmp_path, TRANSPARENT, LISTEN__INBOUND=inbound)
        assert list(found) == ["spec.listen.inbound"]
        assert "0.0.0.0:port" in found["spec.listen.inbound"]
    assert sidecar(tmp_path, TRANSPARENT, LISTEN__INBOUND="0.0.0.0:17001").proxy.transparent


def test_a_fixed_upstream_must_be_an_ip_address_and_a_port(tmp_path: Path) -> None:
    assert str(sidecar(tmp_path, LISTEN__UPSTREAM="[::1]:8000").proxy.upstream) == "[::1]:8000"
    for upstream in ("localhost:8000", "127.0.0.1:0"):
        found = refused(tmp_path, LISTEN__UPSTREAM=upstream)
        assert list(found) == ["spec.listen.upstream"]


def test_intercepting_the_ports_of_the_sidecar_is_refused(tmp_path: Path) -> None:
    found = refused(tmp_path, INTERCEPT__PORTS="[8000, 17000-17020]")
    assert list(found) == ["spec.intercept.ports"]
    assert "17001 and 17011" in found["spec.intercept.ports"]
    found = refused(tmp_path, INTERCEPT__PORTS="[17000-17020]", INTERCEPT__EXCLUDE="[17001]")
    assert "must not contain 17011," in found["spec.intercept.ports"]
    config = sidecar(
        tmp_path, INTERCEPT__PORTS="[17000-17020]", INTERCEPT__EXCLUDE="[17001, 17011]"
    )
    assert config.intercept.ports == ((17000, 17020),)


def test_a_witness_that_is_listed_twice_is_refused(tmp_path: Path) -> None:
    named = "[{url: 'http://w:1'}, {url: 'https://w:1/'}, {url: 'http://w:1/'}]"
    found = refused(tmp_path, AUDIT__WITNESSES=named)
    assert list(found) == ["spec.audit.witnesses[2].url"]


def test_a_witness_key_without_a_public_port_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ConfigError) as caught:
        authority(tmp_path, KEYS__WITNESS="w.key")
    assert [problem.path for problem in caught.value.problems] == ["spec.keys.witness"]
    found = authority(tmp_path, KEYS__WITNESS="w.key", LISTEN__PUBLIC="127.0.0.1:17013")
    assert found.witness_key_file == tmp_path / "w.key"


def test_a_problem_prints_origin_path_and_message() -> None:
    assert str(Problem("spec.x", "is wrong", "f:1:2")) == "f:1:2: spec.x: is wrong"
    assert str(Problem("spec.x", "is wrong")) == "spec.x: is wrong"
    assert str(Problem("", "is empty", "f")) == "f: is empty"


def test_the_error_carries_all_of_them() -> None:
    error = ConfigError([Problem("a", "1"), Problem("b", "2")])
    assert [problem.path for problem in error.problems] == ["a", "b"]
    assert str(error) == "a: 1; b: 2"
