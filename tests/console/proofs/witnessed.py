"""A fleet with a console and one sidecar, whose authority is also its witness."""

from contextlib import contextmanager

from sidecar.deployment.local_fleet.fleet import running
from tests.console.fleet import ConsoleFleet
from tests.system.integration.forks import forked_fleets

INSECURE_HOST = "console.test"  # the browser resolves it to the loopback, but does not trust it


class _WitnessedFleet(ConsoleFleet):
    def add_sidecar(self, name, changes):
        audit = {**changes["audit"], "witnesses": [{"url": self.public_url}]}
        return super().add_sidecar(name, {**changes, "audit": audit})

    def prepare(self):
        super().prepare("--witness-keys", "1", keys=("beat", "log", "witness"))

    def start_console(self, **changes):
        address = self.url.removeprefix("http://")
        super().start_console(listen={"public": address, "hosts": [INSECURE_HOST]}, **changes)


@contextmanager
def witnessed_fleet(folder):
    fleet = _WitnessedFleet(folder, services=("planner",))
    with forked_fleets("sidecar.console.run"), running(fleet):
        fleet.open()
        yield fleet
