"""A configuration need not repeat the quorum and the lease times of its trust document."""

import pytest

from sidecar.core.objects.trust import Limits, Quorum
from sidecar.runtime.config import fingerprint
from sidecar.runtime.config.check import against_trust
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.read import read_authority, read_sidecar
from tests.runtime.config.builders import AUTHORITY, SIDECAR, write
from tests.support import builders
from tests.support.saved_forms import each_json_form

SHORT_SIDECAR = SIDECAR.partition("    quorum:")[0]
SHORT_AUTHORITY = AUTHORITY.partition("  beat: {")[0].replace("/etc/epochgate/", "")
SIGNED = {
    "limits": Limits(ttl_max_ms=7000, skew_max_ms=600, drift_ppm=3000),
    "quorum": Quorum(n=3, r=3, w=2),
}


@pytest.fixture
def trust_file(tmp_path):
    path = tmp_path / "trust.json"
    path.write_bytes(builders.trust_bytes(**SIGNED))
    return path


@each_json_form
def test_values_that_are_left_out_come_from_the_trust_document(tmp_path, trust_file, save):
    trust_file.write_bytes(save(trust_file.read_text()))
    sync = read_sidecar(write(tmp_path, SHORT_SIDECAR), {}).config.sync
    assert (sync.quorum, sync.ttl_ms, sync.skew_ms, sync.drift_ppm) == (3, 7000, 600, 3000)
    assert read_authority(write(tmp_path, SHORT_AUTHORITY), {}).config.beat.ttl_ms == 7000


def test_stated_values_take_precedence(trust_file):
    path = write(trust_file.parent, SHORT_SIDECAR + "    ttl: 5s\n")
    sync = read_sidecar(path, {"EPOCHGATE_SYNC__SKEW": "700ms"}).config.sync
    assert (sync.ttl_ms, sync.skew_ms, sync.drift_ppm) == (5000, 700, 3000)


def test_stated_values_are_checked_against_those_of_the_trust_document(trust_file):
    with pytest.raises(ConfigError, match=r"quarter of sync.ttl \(1750 ms\)"):
        read_sidecar(write(trust_file.parent, SHORT_SIDECAR + "    timeout: 2s\n"), {})


def test_the_digest_stays_when_the_trust_file_is_replaced_or_missing(tmp_path, trust_file):
    """A running sidecar measures its configuration again, and denies requests if it differs."""
    path = write(tmp_path, SHORT_SIDECAR)
    before = fingerprint.digest(read_sidecar(path, {}).origins)
    for ttl_ms in (9000, 1000):  # the second is too short for the default sync.timeout
        limits = Limits(ttl_max_ms=ttl_ms, skew_max_ms=100, drift_ppm=0)
        trust_file.write_bytes(builders.trust_bytes(limits=limits))
        assert fingerprint.digest(read_sidecar(path, {}, files=False).origins) == before
    trust_file.unlink()
    assert fingerprint.digest(read_sidecar(path, {}, files=False).origins) == before


@pytest.mark.parametrize(
    ("read", "text"), [(read_sidecar, SHORT_SIDECAR), (read_authority, SHORT_AUTHORITY)],
    ids=["sidecar", "authority"],
)  # fmt: skip
def test_no_process_starts_with_unknown_values(tmp_path, read, text):
    path = write(tmp_path, text)
    with pytest.raises(ConfigError, match=r"spec.trust.file: .*trust.json: cannot be read"):
        read(path, {})
    assert against_trust(read(path, {}, files=False).config, builders.make_trust(), None)
