"""Two regions with three real peers each, and the commands that an operator runs against them."""

import copy
import json
import shlex
from contextlib import contextmanager
from dataclasses import replace

import yaml

from sidecar.core import envelope
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.deployment.local_fleet import processes
from tests.cli.operator_session import Operator
from tests.support import builders

HALTS, HEAD = redis_keys.halts_key("test"), redis_keys.head_key("test")
INCOMPLETE = 75


class Regions(Operator):
    """An operator with the peers of both regions; `east` and `west` have only those of one."""

    def __init__(self, folder, servers):
        super().__init__(folder, servers)
        self.east, self.west = self.only(servers[:3]), self.only(servers[3:])

    def only(self, servers):
        part = copy.copy(self)
        part.servers, part.fleet = servers, replace(self.fleet, servers=servers)
        return part

    @property
    def names(self):
        return [f"127.0.0.1:{server.port}" for server in self.servers]

    @contextmanager
    def denying(self, commands="-@all"):
        """Make the peers refuse commands for a while. They keep their data."""
        self.on_peers("ACL", "SETUSER", "default", *commands.split(), "+acl")
        try:
            yield
        finally:
            self.on_peers("ACL", "SETUSER", "default", "+@all")

    def cut_off(self):
        return self.denying("-@all +client +hello")

    def read_only(self):
        return self.denying("-set -hset")

    def complete(self, failed):
        """Run the command with which an error ends."""
        words = shlex.split(failed.stderr.rpartition("run: ")[2])
        assert words[0] == "epochgate", failed.stderr
        done = self.fleet.run(*words[1:])
        assert done.exit_code == 0, done.output
        return done

    def history(self):
        return [one["seq"] for one in self.json("epoch", "history")]

    def beat_epoch(self):
        """Return the number of the epoch that the authority of these peers signs beats for."""
        raw = self.servers[0].do(
            "GET", redis_keys.beat_key("test", builders.signer(Role.BEAT).key_id)
        )
        return raw and json.loads(envelope.parse(raw, 65536).unverified_payload)["epoch"]["seq"]

    @contextmanager
    def running_authority(self):
        """Run the authority of one region, with a state folder of its own."""
        name = f"authority-{self.servers[0].port}"
        config = yaml.safe_load(self.write_config().read_text())
        config["spec"]["state"]["dir"] = name
        config["spec"]["keys"]["log"] = "log-1.key"
        (self.folder / name).mkdir(exist_ok=True, mode=0o700)
        (path := self.folder / f"{name}.yaml").write_text(yaml.safe_dump(config))
        command = processes.epochgate("run", "authority", "--config", path)
        process = processes.Process("authority", command, self.folder / f"{name}.log")
        with processes.ending(process):
            process.start()
            process.wait_for("a beat", self.beat_epoch)
            yield lambda seq: process.wait_for(f"epoch {seq}", lambda: self.beat_epoch() == seq)


def assert_unreached(result, region):
    assert result.exit_code == INCOMPLETE, result.output
    assert f"{', '.join(region.names)} may form a region" in result.stderr
