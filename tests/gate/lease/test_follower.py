"""A sidecar follows its peers from its marks, or not at all."""

import io
from pathlib import Path

import msgspec
import pytest

from sidecar.core.decision.gate import Gate
from sidecar.core.follower.events import LocalStatus
from sidecar.core.objects import trust
from sidecar.core.peers import high_water_marks
from sidecar.core.reason import Reason
from sidecar.gate.lease import follower
from sidecar.gate.lease.follower_driver import FollowerDriver
from sidecar.gate.lease.marks_file import MarksStore
from sidecar.runtime.config.read import read_sidecar
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.host import clock
from sidecar.runtime.process.trust_file import TrustFileWatch
from sidecar.runtime.telemetry import logs
from tests.runtime.config import builders as config_builders
from tests.support import builders

TRUST = trust.parse(builders.trust_bytes(issued_at=1, expires=2**50), clock.now().wall)
MARKS = high_water_marks.Marks(
    type=high_water_marks.TYPE, domain=TRUST.domain, generation=1,
    trust=trust.TrustRef(version=TRUST.version, sha256=TRUST.sha256), epoch=None, beats={},
    trust_envelope=None,     halts=(), latches=(), routes=None, last_wall=0,
)  # fmt: skip


@pytest.fixture
def config(tmp_path: Path) -> SidecarConfig:
    (tmp_path / "state").mkdir()
    text = config_builders.SIDECAR
    return read_sidecar(config_builders.write(tmp_path, text), {}).config


async def opened(config: SidecarConfig, gate: Gate) -> FollowerDriver | None:
    log = logs.setup("info", io.StringIO(), lambda _: None)
    return follower.open_driver(
        config, TRUST, {}, gate, log, lambda _: None,
        identity=follower.identity(config, builders.instance_key()), local_status=LocalStatus,
        trust_file=TrustFileWatch(config.trust_file, TRUST, log),
    )  # fmt: skip


async def test_a_first_start_and_valid_marks_start_the_follower(config: SidecarConfig) -> None:
    gate = Gate()
    assert await opened(config, gate) is not None
    MarksStore(config.state_dir).save(high_water_marks.encode(MARKS))
    assert await opened(config, gate) is not None
    assert gate.snapshot.holds == ()


async def test_damaged_marks_hold_the_gate_and_prevent_following(config: SidecarConfig) -> None:
    gate = Gate()
    MarksStore(config.state_dir).save(high_water_marks.encode(MARKS)[:-1])
    assert await opened(config, gate) is None
    assert gate.snapshot.closed_reason is Reason.STATE_CORRUPT


async def test_marks_of_a_newer_trust_document_hold_the_gate(config: SidecarConfig) -> None:
    gate = Gate()
    newer = trust.TrustRef(version=TRUST.version + 1, sha256=TRUST.sha256)
    changed = msgspec.structs.replace(MARKS, trust=newer)
    MarksStore(config.state_dir).save(high_water_marks.encode(changed))
    assert await opened(config, gate) is None
    assert gate.snapshot.closed_reason is Reason.TRUST_WITHHELD
