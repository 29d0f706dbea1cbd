"""What an operator does with a fleet in tests of the commands that sign epochs and orders."""

import shlex
from contextlib import contextmanager

import yaml

from sidecar.core.objects.trust import Revoked, Role
from sidecar.core.peers import redis_keys
from sidecar.deployment.local_fleet import processes
from sidecar.runtime.host import clock
from tests.cli.fleet import make_fleet
from tests.support import builders, rotation

NEW = (101, 102)  # numbers of the keys that `rotate` adds


class Operator:
    """Runs commands with the usual options against real peers."""

    def __init__(self, folder, servers):
        self.fleet = make_fleet(folder, servers)
        self.folder, self.servers = folder, servers
        self.files = ("--policy", folder / "policy.json", "--routes", folder / "routes.json")

    def run(self, *words):
        return self.fleet.run(*words, *self.fleet.peers())

    def json(self, *words):
        return self.fleet.json(*words, *self.fleet.peers())

    def epoch(self, *words, keys=(1, 2)):
        return self.run("epoch", *words, *self.fleet.keys(Role.EPOCH, *keys))

    def issue(self, *words, keys=(1, 2)):
        return self.epoch("issue", *self.files, *words, keys=keys)

    def halt(self, scope="global", *words, keys=(1,)):
        options = self.fleet.keys(Role.HALT, *keys)
        return self.run("halt", "--scope", scope, "--reason", "it's bad", *words, *options)

    def clear(self, *words, keys=(1, 2)):
        return self.run("clear", *words, *self.fleet.keys(Role.RESUME, *keys))

    def paste(self, text):
        """Run the last command in a text, with key files for its placeholders."""
        line = [line for line in text.splitlines() if line.startswith("  epochgate ")][-1]
        done = self.fleet.run(*(
            self.folder / f"{word.lower().replace('_key_', '-')}.key" if "_KEY_" in word else word
            for word in shlex.split(line)[1:]
        ))  # fmt: skip
        assert done.exit_code == 0, done.output
        return done

    def newest(self):
        return self.json("epoch", "show")

    def life_ms(self):
        shown = self.newest()
        return shown["not_after"] - shown["issued_at"]

    def in_force(self):
        return [one["value"] for one in self.json("halts") if one["state"] == "in force"]

    def on_peers(self, *command):
        return [server.do(*command) for server in self.servers]

    def report(self, number=1, **changes):
        """Store the report of a running instance, and return its name."""
        name = builders.report_body(number).instance
        said = {"sent_at": clock.now().wall, "state": "running", **changes}
        self.on_peers(
            "HSET", redis_keys.reports_key("test"), name, builders.report_bytes(number, **said)
        )
        return name

    def rotate(self, *roles, revoke=False, **changes):
        """Publish and return a trust document with other keys. The file on disk stays as it is."""
        before, now = self.fleet.trust, clock.now().wall
        keys = {role: rotation.other_keys(role, 2) for role in roles}
        for role in roles:
            for number, key in zip(NEW, keys[role], strict=True):
                key.save(self.folder / f"{role.value}-{number}.key")
        old = [key for role in roles for key in before.keys[role] if revoke]
        revoked = tuple(Revoked(keyid=key, reason="replaced", at=now) for key in old)
        raw = rotation.successor_bytes(before, keys, issued_at=now, revoked=revoked, **changes)
        for version, document in enumerate((before.raw, raw), start=1):
            self.on_peers("SET", redis_keys.trust_key("test", version), document)
        return raw

    def write_config(self, **login):
        """Write authority.yaml and return its path."""
        peers = [
            {"id": f"p{at}", "url": f"redis://127.0.0.1:{server.port}", **login}
            for at, server in enumerate(self.servers)
        ]
        spec = {
            "trust": {"file": "trust.json"}, "state": {"dir": "."}, "keys": {"beat": "beat-1.key"},
            "beat": {"ttl": "4s", "interval": "200ms"}, "listen": {"status": "127.0.0.1:0"},
            "peers": peers,
        }  # fmt: skip
        path = self.folder / "authority.yaml"
        path.write_text(yaml.safe_dump({
            "apiVersion": "epochgate.io/v1alpha1", "kind": "AuthorityConfig",
            "metadata": {"name": "test"}, "spec": spec,
        }))  # fmt: skip
        return path

    @contextmanager
    def authority(self):
        """Run an authority process; the block begins after its first beat."""
        command = processes.epochgate("run", "authority", "--config", self.write_config())
        process = processes.Process("authority", command, self.folder / "authority.log")
        key = redis_keys.beat_key("test", builders.signer(Role.BEAT).key_id)
        with processes.ending(process):
            process.start()
            process.wait_for("a beat", lambda: all(self.on_peers("GET", key)))
            yield
