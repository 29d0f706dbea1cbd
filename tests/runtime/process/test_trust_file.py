"""A trust file that the sidecar does not use is reported with both versions and what to do."""

import asyncio

import msgspec
import pytest

from sidecar.runtime.host import clock
from sidecar.runtime.process import trust_file
from sidecar.runtime.process.start_error import StartError
from tests.gate.lease.test_follower import MARKS
from tests.gate.test_expiry import logged, shown
from tests.runtime.telemetry.test_logs import Lines
from tests.support import builders, rotation
from tests.support.paths import ROOT
from tests.support.saved_forms import each_json_form
from tests.support.waiting import until

FIRST = builders.make_trust()
SECOND = rotation.make_successor(FIRST)
THIRD = rotation.make_successor(SECOND)
ANEW = builders.make_trust(issued_at=builders.NOW)


@each_json_form
def test_the_file_is_read_as_editors_save_it(tmp_path, save):
    (tmp_path / "trust.json").write_bytes(save(FIRST.raw.decode()))
    assert trust_file.load_trust(tmp_path / "trust.json").raw == FIRST.raw


def test_another_kind_of_file_is_named():
    with pytest.raises(StartError, match="is a policy, not a trust document"):
        trust_file.load_trust(ROOT / "policies/openai.yaml")


@pytest.mark.parametrize("used", [FIRST, SECOND, THIRD])
def test_an_earlier_version_is_no_problem_but_a_new_beginning_is(used):
    assert trust_file.find_problem(FIRST, used) is None
    assert "new state.dir" in trust_file.find_problem(ANEW, used)


@pytest.mark.parametrize(("stored", "problems"), [(FIRST, 0), (ANEW, 1)])
def test_a_newer_file_must_follow_the_stored_version(tmp_path, stored, problems):
    watch = trust_file.TrustFileWatch(tmp_path, SECOND, Lines().log)
    watch.on_start(SECOND, msgspec.structs.replace(MARKS, trust=builders.trust_ref(stored)))
    assert len(watch.problems) == problems


async def test_a_file_that_is_replaced_while_the_sidecar_runs_is_reported(tmp_path, monkeypatch):
    monkeypatch.setattr(trust_file, "PERIOD_S", 0.01)
    path, lines, used = tmp_path / "trust.json", Lines(), FIRST
    watch = trust_file.TrustFileWatch(path, FIRST, lines.log)
    running = asyncio.create_task(watch.run(lambda: used))
    path.write_bytes(SECOND.raw)
    await until(lambda: watch.problems)
    used = SECOND
    await until(lambda: not watch.problems)
    running.cancel()
    (line,) = lines.read()
    assert "epochgate trust publish" in line["problem"]


@pytest.mark.parametrize(
    ("version", "domain", "event"),
    [(2, "test", "trust_file"), (1, "test", "complaint"), (1, "other", "complaint")],
)
async def test_a_new_beginning_with_the_old_state_folder_is_explained(
    world, version, domain, event
):
    sidecar = world.sidecar
    if version == 2:
        world.hand.rotate()
    await world.open()
    assert (await world.state())["problems"] == []
    sidecar.end()
    limits = world.hand.trust.body.limits
    anew = builders.trust_bytes(issued_at=clock.now().wall, limits=limits, domain=domain)
    (sidecar.folder / "trust.json").write_bytes(anew)
    await sidecar.start()
    for text in (str(logged(sidecar, event)), (await shown(sidecar.status)).split("warning:")[1]):
        for words in ("version 1", f"version {version}", "trust.file", "new state.dir"):
            assert words in text
