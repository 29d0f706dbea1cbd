"""The list follows the nonce entries of a pod only together with its checkpoints."""

from sidecar.audit_report.period import Period
from tests.authority.instances import test_keeper
from tests.support import builders
from tests.support.builders import NOW

start = test_keeper.start


async def test_a_running_pod_is_listed_up_to_the_last_read_of_its_checkpoints(start):
    authority, report = start(), test_keeper.report(1)
    authority.read(500, report)
    authority.fleet.members[0].life.changed_at = builders.now(4000).boot
    authority.read(4000, report)
    times = []
    for _ in range(2):
        (listed,) = (await authority.written()).during(Period())
        times.append(listed.last_report_ms - NOW)
        await authority.keeper.read_checkpoints()
    assert times == [500, 4000]
