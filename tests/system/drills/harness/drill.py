"""What a drill script works with: a fleet under load, expectations, and the runbook."""

import json
import math
import os
import re
import subprocess
import sys
import time
from pathlib import Path

from sidecar.deployment.local_fleet.fleet import COMMAND_S
from sidecar.explain import catalog
from tests.campaigns.upgrade import releases
from tests.support import mounted
from tests.support.paths import ROOT
from tests.support.waiting import LIMIT_S, wait_until
from tests.system.drills.harness import load, verdict
from tests.system.drills.harness.fleet import Finished, Fleet

LEASE_S = 4.5  # the default `ttl` and `skew`
# The gates must stay closed during these commands, and the time limit does not start with them.
ONLY_LOOKS = re.compile(
    r"epochgate (check|status|wait|explain|halts|halt-check|evidence|config|measure"
    r"|audit (query|stats|tail|verify)|governance (log|verify)|(epoch|trust) (show|history|verify)"
    r"|policy (check|diff|explain|replay|test))\b|.*--dry-run|(df|du|ls|grep|curl|timedatectl)\b"
)
WAITS = re.compile(r"--watch|--wait")


class Drill(Fleet):
    """One run of a drill. Each sidecar must serve every request, unless the script says otherwise.

    Args:
        name: Name of the runbook entry, optionally followed by `/VARIANT`.
        folder: An empty folder.
        forks: The server of forks.
    """

    def __init__(self, name, folder, forks):
        super().__init__(folder, forks)
        self.entry = name.partition("/")[0]
        self.has_followed_runbook = False
        self._clients, self._outages = {}, {}
        self._all_served = -math.inf

    def start(self, *, epoch=(), **choices):
        """Start the fleet, and put each sidecar under load as soon as it serves.

        Args:
            epoch: Further options of the first `epochgate epoch issue`.
            **choices: Arguments of `prepare`, unless the script has called it.
        """
        if not self.authorities:
            self.prepare(**choices)
        self.launch(epoch)
        self.add_load(*self.sidecars)
        self.wait_for_copies()

    def wait_for_copies(self):
        """Wait until an authority has copied the first epoch and its files to its state folder."""
        folders = [one.state / "history" for one in self.authorities if one.release is None]
        if len(folders) == len(self.authorities):
            wait_until(
                lambda: any(any(one.glob("*-epoch-*")) for one in folders), "a copy of the epoch"
            )

    def add_load(self, *sidecars, denial=""):
        """Wait until started sidecars serve, as a load balancer would, and send them requests.

        With a reason code in `denial`, wait for this code instead; then call `expect_closed`.
        """
        for sidecar in sidecars:
            what = f"{sidecar.name} {f'denies with {denial}' if denial else 'serves'}"
            wait_until(lambda one=sidecar: self.request(one).denial == denial, what)
            self._clients.setdefault(sidecar, load.Client(sidecar.url)).start()
        if not denial and not self._open_outages():
            self._all_served = time.monotonic()

    def remove_load(self, *sidecars):
        """Send no more requests to these sidecars, as before a planned restart."""
        for sidecar in sidecars:
            self._clients[sidecar].stop()

    def request(self, sidecar):
        """Send one request that does not count; its `denial` is empty if it was served."""
        with load.connect(sidecar.url) as connection:
            return load.send(connection)

    def requests(self, sidecar):
        """Return the requests of the load so far."""
        return self._clients[sidecar].since(-math.inf)

    def expect_denials(self, *sidecars, reason="", within_s=LIMIT_S):
        """Wait until these sidecars deny (default: all), and accept denials until the repair.

        These denials count as traffic that could have been served.

        Args:
            *sidecars: Sidecars under load.
            reason: A regular expression for the reason code, or `no response`.
            within_s: How soon the denials must begin.
        """
        called = time.monotonic()
        for sidecar in sidecars or self._loaded():
            if not self._open_outages([sidecar]):
                self._outages.setdefault(sidecar, []).append(verdict.Outage(self._all_served))
            client = self._clients[sidecar]
            wait_until(
                lambda client=client: any(
                    one.denial and re.match(reason, one.denial) for one in client.since(called)
                ),
                f"{sidecar.name} denies {reason}",
                max(0.5, round(called + within_s - time.monotonic(), 1)),
            )

    def expect_closed(self, *sidecars, reason="", within_s=LIMIT_S):
        """Like `expect_denials`, but no request may be forwarded from then until the repair."""
        called = time.monotonic()
        self.expect_denials(*sidecars, reason=reason, within_s=within_s)
        for sidecar in sidecars or self._loaded():
            first = next(one for one in self._clients[sidecar].since(called) if one.denial)
            outage = self._outages[sidecar][-1]
            if outage.closed_until < math.inf:  # a repair has begun, and the gate must be closed
                outage = self._renew_outage(sidecar, outage)
            outage.closed_from = min(outage.closed_from, first.sent)

    def _renew_outage(self, sidecar, outage):
        requests = self._clients[sidecar].since(outage.closed_until)
        served = [one for one in requests if not one.denial]
        if not served:
            outage.closed_until = outage.repaired = math.inf
            return outage
        outage.ended = served[-1].ended
        self._outages[sidecar].append(verdict.Outage(outage.ended))
        return self._outages[sidecar][-1]

    def expect_serving(self):
        """Wait until all sidecars under load have served for the life of a lease.

        A fault shows only when the last lease has expired. Every drill ends with this.
        """
        called = time.monotonic()

        def has_served(client):
            requests = client.since(called)
            denied = max((one.ended for one in requests if one.denial), default=called)
            return requests and requests[-1].sent - denied >= LEASE_S

        for outage in self._open_outages():
            assert outage.repaired < math.inf, "call follow_runbook() or repair() after an outage"
        for sidecar in self._loaded():
            try:
                wait_until(lambda one=sidecar: has_served(self._clients[one]), "")
            except AssertionError:
                last = self._clients[sidecar].requests[-1].denial or "from time to time"
                raise AssertionError(f"{sidecar.name} still denies: {last}") from None
        self._all_served = time.monotonic()
        for outage in self._open_outages():
            outage.ended = self._all_served

    def expect_finding(self, check, pattern, *options, result="failed"):
        """Repeat `epochgate check --only CHECK` until a finding matches, and return the finding.

        The regular expression is searched in `TEXT -> ADVICE`.
        """
        seen = []

        def find():
            finished = self.run("check", "--only", check, "-o", "json", *options)
            seen[:] = json.loads(finished.out)["findings"] if finished.out else []
            for one in seen:
                line = f"{one['text']} -> {one['advice']}"
                if one["result"] == result and re.search(pattern, line):
                    return one
            return None

        try:
            return wait_until(find, f"check {check}: {result} {pattern!r}")
        except AssertionError as error:
            raise AssertionError(f"{error}; it found: {seen}") from None

    def expect_output(self, pattern, *arguments):
        """Repeat an `epochgate` command until its output matches, and return the match."""
        what = f"epochgate {' '.join(map(str, arguments))} prints {pattern!r}"
        return wait_until(lambda: re.search(pattern, self.run(*arguments).text), what)

    def follow_runbook(self, *by_hand, **variables):
        """Take all steps of the runbook, with its commands as printed, and return their output.

        Args:
            *by_hand: For each step without a command, a function that does what the step says, or
                None if there is nothing to do.
            **variables: The value of each variable of the runbook.
        """
        runbook = catalog.find(self.entry)
        assert runbook, f"there is no runbook {self.entry}"
        assert variables.keys() == runbook.variables.keys(), f"set {list(runbook.variables)}"
        count = sum(not step.command for step in runbook.steps)
        assert len(by_hand) == count, f"the runbook has {count} steps without a command"
        self.has_followed_runbook = True
        actions, output = iter(by_hand), ""
        for step in runbook.steps:
            if step.command:
                output += self._type(step, variables)
            elif action := next(actions):
                self.note(f"# {step.text}")
                self.repair(action)
        return output

    def _type(self, step, variables):
        typed = time.monotonic()
        if ONLY_LOOKS.match(step.command):
            finished = self.shell(step.command, **variables)
        else:
            finished = self.repair(lambda: self.shell(step.command, **variables))
            if WAITS.search(step.command):  # it returns only when the gates are open
                self._date_repair(typed)
        problem = f"{step.command}: exit status {finished.status}\n{finished.text}"
        assert finished.status == step.exit_status, problem
        return finished.text

    def repair(self, action):
        """Call a function that removes the cause, and return its result.

        The gates may open once it is called, and have to within 5 s after it has returned.
        Processes that it starts are new interpreters, because users have to wait for those.
        """
        for outage in self._open_outages():
            outage.closed_until = min(outage.closed_until, time.monotonic())
        with self.starter.without_forks():
            result = action()
        self._date_repair(time.monotonic())
        return result

    def _date_repair(self, moment):
        for outage in self._open_outages():
            outage.repaired = moment

    def shell(self, command, **variables):
        """Run a line with `sh` in the folder, and return how it finished."""
        environment = {
            **os.environ,
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "PYTHONPATH": str(ROOT),
            **{name: str(value) for name, value in variables.items()},
        }
        done = subprocess.run(
            ["sh", "-c", command], cwd=self.folder, env=environment, stdin=subprocess.DEVNULL,
            capture_output=True, text=True, check=False, timeout=COMMAND_S,
        )  # fmt: skip
        finished = Finished(done.returncode, done.stdout, done.stderr)
        self.note(f"$ {command}\n{finished.text}[exit status {finished.status}]")
        return finished

    def first_release(self):
        """Return the first release, for the attribute `release` of a sidecar or an authority."""
        return releases.released(releases.FIRST, self.folder / "releases")

    def small_disk(self, place, size="4m"):
        """Mount a small file system on a new or empty folder; `mounted.fill` fills it."""
        if place.exists():
            place.rmdir()
        self.cleanup.enter_context(mounted.small_disk(place, size)).chmod(0o700)
        return place

    def figures(self, limit_s):
        """Stop the load, and return the figures of the sidecar that denied longest."""
        self.remove_load(*self._clients)
        forwarded = self.forwarded()
        return verdict.combine([
            verdict.judge(one.name, client.requests, self._outages.get(one, []), forwarded, limit_s)
            for one, client in self._clients.items()
        ])  # fmt: skip

    def _loaded(self):
        return [sidecar for sidecar, client in self._clients.items() if client.is_running]

    def _open_outages(self, sidecars=None):
        outages = (one for key in sidecars or self._outages for one in self._outages.get(key, []))
        return [outage for outage in outages if outage.ended == math.inf]
