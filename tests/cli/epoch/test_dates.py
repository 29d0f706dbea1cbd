"""No epoch is signed with a wrong clock, and earlier ends of the service are named."""

from contextlib import contextmanager

import pytest

from sidecar.core.instant import Now
from sidecar.core.objects.trust import Mark, Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock
from sidecar.terminal import BAD_DATA
from tests.cli.operator_session import NEW, Operator
from tests.support import rotation
from tests.support.builders import DAY_MS

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


@contextmanager
def shifted(offset_ms):
    real = clock.now
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(clock, "now", lambda: Now(real().boot, real().wall + offset_ms))
        yield


def refusal(operator, offset_ms, *options):
    before = operator.on_peers("GET", redis_keys.head_key("test"))
    with shifted(offset_ms):
        done = operator.issue(*options)
    assert done.exit_code == BAD_DATA, done.output
    assert operator.on_peers("GET", redis_keys.head_key("test")) == before
    return done.stderr


def test_no_first_epoch_is_signed_with_a_wrong_clock(operator):
    for denied in ("-lolwut", "-time"):
        operator.on_peers("ACL", "SETUSER", "default", denied)
        for offset_ms in (-2500 * DAY_MS, 3_600_000, 2500 * DAY_MS):
            assert "but that of the peers says" in refusal(operator, offset_ms)
    operator.on_peers("ACL", "SETUSER", "default", "-info")
    assert "the trust document was issued at" in refusal(operator, -2500 * DAY_MS)
    assert "the trust document ended at" in refusal(operator, 2500 * DAY_MS)


def test_an_epoch_that_is_already_over_is_not_signed(operator):
    assert "already over" in refusal(operator, -120_000, "--not-after", "1m")
    assert "already over" in refusal(operator, 0, "--not-after", "0s", "--force")
    assert "year 10000" in refusal(operator, 0, "--not-after", "9999999d")


def test_an_epoch_older_than_the_newest_needs_force(operator):
    with shifted(120_000):
        assert "takes effect only in" in operator.issue().stderr
    assert "would be older than epoch 1" in refusal(operator, 0)
    assert operator.issue("--force").exit_code == 0


@pytest.mark.campaign
def test_only_a_running_authority_shows_that_the_clock_is_ahead(operator):
    operator.issue()
    operator.on_peers("ACL", "SETUSER", "default", "-time", "-info")
    with operator.authority():
        assert "but that of the authority says" in refusal(operator, 3_600_000)
    with shifted(3_600_000):
        assert operator.issue().exit_code == 0, "the authority may have ended an hour ago"


def test_a_trust_document_or_keys_that_end_before_the_epoch_are_named(operator):
    assert "warning" not in operator.issue("--not-after", "24h").stderr
    assert "earlier than this epoch" in operator.issue("--not-after", "2d").stderr
    floors = rotation.floors(Mark(seq=2, sha256=operator.newest()["sha256"]))
    operator.rotate(Role.EPOCH, floors=floors, not_after=clock.now().wall + 3_600_000)
    assert "keys that sign this epoch are valid only until" in operator.issue(keys=NEW).stderr


def test_an_expired_trust_document_is_a_warning_if_the_clock_is_right(operator):
    operator.rotate(expires=clock.now().wall - 1000)
    done = operator.issue()
    assert done.exit_code == 0
    assert "the trust document expired at" in done.stderr
