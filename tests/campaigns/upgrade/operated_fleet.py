"""A fleet in which each command and each process can come from any release.

The commands name all their files, because the first release has no context.
"""

import json

from tests.campaigns.upgrade.releases import CURRENT
from tests.support.waiting import wait_until
from tests.system.drills.harness import load
from tests.system.drills.harness.fleet import Finished, Fleet

CONFIG = ("--config", "authority.yaml")
TTL = "30s"  # a busy machine renews such a lease in time
# The first release has no defaults for these.
SIDECAR_TIMES = {"sync": {"quorum": 2, "ttl": TTL, "skew": "500ms", "drift": "2000ppm"}}
AUTHORITY_TIMES = {"beat": {"ttl": TTL}}


def keys(role, count=2):
    return [f"--key=keys/{role}-{number}.key" for number in range(1, count + 1)]


class OperatedFleet(Fleet):
    """Three peers, an upstream, an authority and sidecars."""

    _operator = CURRENT

    def set_up(self, release):
        """Create all files with a release, start its processes, and wait for a permit."""
        self._operator = release
        self.prepare(trust=("--ttl-max", TTL))
        self.sidecar.configure(SIDECAR_TIMES)
        self.authority.configure(AUTHORITY_TIMES)
        self.sidecar.release = self.authority.release = release
        self.launch((*CONFIG, *keys("epoch")))
        self.expect_answer("")

    def run(self, *arguments):
        if self._operator is CURRENT:
            return super().run(*arguments)
        return Finished(0, self._operator.run(*arguments, cwd=self.folder), "")

    def use(self, release, *arguments):
        """Run a command of a release, which has to succeed, and return its output."""
        self._operator = release
        return self.command(*arguments).out

    def read(self, release, *arguments):
        """Return the JSON output of a command of a release."""
        return json.loads(self.use(release, *arguments, "-o", "json"))

    def issue(self, release, *options):
        """Sign the next epoch, and return its number."""
        return self.read(release, "epoch", "issue", *CONFIG, *options, *keys("epoch"))["epoch"]

    def halt(self, release):
        """Halt the whole fleet, and return the ID of the halt."""
        return self.read(release, "halt", *CONFIG, "--reason=test", *keys("halt", 1))["halt_id"]

    def clear(self, release, halt_id):
        self.use(release, "clear", halt_id, *CONFIG, "--reason=test", *keys("resume"))

    def check_halt(self, release):
        """Run `halt-check`, which each sidecar has to answer."""
        output = self.use(release, "halt-check", *CONFIG, "--timeout=30s", *keys("halt", 1))
        for sidecar in self.sidecars:
            assert sidecar.status()["instance"] in output, output

    def add_witness_key(self, release):
        """Publish version 2 of the trust document, and leave version 1 in the file."""
        draft = "trust-2.json"
        first = (self.folder / "trust.json").read_bytes()
        self.use(
            release, "trust", "rotate", *CONFIG, "--role=witness", "--generate=1",
            "--threshold=1", "--out-keys=more", f"--out={draft}",
        )  # fmt: skip
        self.use(release, "trust", "sign", draft, "--previous=trust.json", *keys("root"))
        self.use(release, "trust", "publish", draft, *CONFIG)
        (self.folder / "trust.json").write_bytes(first)

    def replace(self, member, release):
        """End a process if it runs, and start that of a release with the same files."""
        assert member.stop() in (0, None), member.lines()[-5:]
        member.release = None if release is CURRENT else release
        member.start()

    def request(self, sidecar):
        with load.connect(sidecar.url) as connection:
            return load.send(connection)

    def expect_answer(self, reason):
        """Wait until each sidecar denies with a reason code, or permits if the code is empty."""
        for sidecar in self.sidecars:
            what = f"{sidecar.name} {f'denies with {reason}' if reason else 'serves'}"
            wait_until(lambda one=sidecar: self.request(one).denial == reason, what)

    def expect_epoch(self, number):
        """Wait until each sidecar serves under an epoch."""
        for sidecar in self.sidecars:
            wait_until(
                lambda one=sidecar: (one.status().get("epoch") or {}).get("seq") == number,
                f"{sidecar.name} has epoch {number}",
            )
        self.expect_answer("")
