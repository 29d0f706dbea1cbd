"""An authority as a witness: its key needs the role, and reports make the logs known."""

import asyncio
import io
import socket
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from sidecar.authority.governance import authority_witness
from sidecar.authority.issuer_driver import IssuerDriver
from sidecar.authority.witness_store import log_digest
from sidecar.core.log import cosignature
from sidecar.core.objects.epoch import Audit
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.config.sections import Address, AuthorityConfig, Beat
from sidecar.runtime.host import clock
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs
from tests.authority.test_run import Authority
from tests.support import builders
from tests.system.integration.harness import HOST, LIMIT_S, World
from tests.system.integration.test_witness import WITNESSED

TRUST = builders.make_trust(roles=WITNESSED)


def config(folder: Path, **changes: Any) -> AuthorityConfig:
    return AuthorityConfig(
        trust_file=folder / "trust.json", state_dir=folder, beat_key_file=folder / "beat.key",
        peers=(), beat=Beat(ttl_ms=2000), status=Address(HOST, 0), public=Address(HOST, 0),
        **changes,
    )  # fmt: skip


@pytest.fixture
def driver(tmp_path: Path) -> Iterator[IssuerDriver]:
    key = builders.signer(Role.BEAT)
    made = IssuerDriver(config(tmp_path), TRUST, key, (), clock.now, lambda _: None)
    yield made
    made._store.close()


def routes(driver: IssuerDriver, folder: Path, key: Role) -> list[str]:
    log = logs.setup("info", io.StringIO(), lambda _: None)
    made = authority_witness.open_witness(config(folder), builders.signer(key), driver, log)
    return sorted(route.path for route in made.routes())


def test_an_authority_with_a_witness_key_serves_the_witness_routes(
    driver: IssuerDriver, tmp_path: Path
) -> None:
    found = routes(driver, tmp_path, Role.WITNESS)
    assert found == ["/add-checkpoint", "/{log:[0-9a-f]{64}}/checkpoint"]


def test_a_folder_that_cannot_be_used_is_refused(driver: IssuerDriver, tmp_path: Path) -> None:
    (tmp_path / "witness").write_text("")
    with pytest.raises(StartError, match="check spec"):
        routes(driver, tmp_path, Role.WITNESS)


@pytest.mark.campaign
@pytest.mark.trust(roles=WITNESSED)
@pytest.mark.sidecar(audit__checkpointPeriod="100ms")
async def test_the_witness_of_the_authority_fulfils_the_requirement_of_an_epoch(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The report announces the log, the witness cosigns its checkpoint, and the gate opens."""
    with closing(socket.create_server((HOST, 0))) as free:
        port = free.getsockname()[1]
    demand = Audit(max_checkpoint_age_ms=5000, max_unacked_ms=5000, overflow="contain")
    epoch = world.hand.put_epoch(routes=world.routes, audit=demand)
    world.hand.put(redis_keys.head_key(world.hand.trust.domain), epoch.sha256.encode())
    authority = Authority(
        tmp_path / "authority", world.hand, 1,
        keys={"beat": "beat.key", "witness": "witness.key"},
        listen={"status": f"{HOST}:0", "public": f"{HOST}:{port}"},
    )  # fmt: skip
    builders.signer(Role.WITNESS).save(authority.folder / "witness.key")
    authority.start()
    monkeypatch.setenv("EPOCHGATE_AUDIT__WITNESSES", f"[{{url: 'http://{HOST}:{port}'}}]")
    try:
        await world.sidecar.start()
        await world.until(200)
        async with asyncio.timeout(LIMIT_S):
            while (await world.state())["audit"]["acked"] == 0:
                await asyncio.sleep(0.02)
        log = (world.sidecar.journal / "log.vkey").read_text().partition("+")[0]
        async with world.session.get(
            f"http://{HOST}:{port}/{log_digest(log)}/checkpoint"
        ) as answer:
            assert answer.status == 200
            _, found = cosignature.find_cosignatures(
                await answer.read(), world.hand.trust.witnesses.keys
            )
        assert len(found) == 1
        world.sidecar.end()
        assert authority.end() == 0
    finally:
        authority.end(9)
