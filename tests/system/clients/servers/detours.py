"""Check that a halted or unlisted model or tool does not run, as the server's own log shows."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from tests.system.clients.servers.calls import Call, check_denied, check_permitted, response_to


@dataclass(frozen=True, kw_only=True)
class Detours:
    """Requests that run one model or tool, and the log that shows each run.

    Attributes:
        calls: The first is the ordinary request.
        witness: The `Server` whose log counts.
        sign: Pattern of the line that a run adds to this log.
    """

    calls: tuple[Call, ...]
    witness: object
    sign: str

    def _runs(self):
        return sum(bool(re.search(self.sign, line)) for line in self.witness.lines())

    def _run(self, url, call):
        before = self._runs()
        with response_to(url, call) as response:
            response.read()
        self.witness.wait_for(f"a run for {call}", lambda: self._runs() > before)

    def check_real(self, url):
        """Check that each request does run it, so that a denial proves something."""
        for call in self.calls:
            self._run(url, call)

    def check_stopped(self, url, server_url, status):
        """Check that the gate denies each request, and that the log shows no run."""
        self._run(server_url, self.calls[0])  # lets earlier lines reach the log
        before = self._runs()
        for call in self.calls:
            check_denied(url, call, status)
        self._run(server_url, self.calls[0])
        assert self._runs() == before + 1, f"it ran: {self.witness.lines()[-20:]}"


@dataclass(frozen=True, kw_only=True)
class Scope:
    """A model or tool to stop, and another that has to go on.

    Attributes:
        kind: `model` or `tool`.
        others: Requests that run the other one, or nothing.
        use_other: Gets the URL of the gate, and uses the other one with a real client.
    """

    kind: str
    stopped: str
    other: str
    detours: Detours
    others: tuple[Call, ...]
    use_other: Callable[[str], None] = lambda _url: None


def check_scope(gate, server, scope):
    """Halt a model or tool, then leave it out of the budget, and look for both in the records."""

    def check(status):
        scope.detours.check_stopped(gate.url, server.url, status)
        for call in scope.others:
            check_permitted(gate.url, call)
        scope.use_other(gate.url)

    scope.detours.check_real(gate.url)
    with gate.halted(f"{scope.kind}:{scope.stopped}"):
        check(503)
    gate.permit_only(f"{scope.kind}s", scope.other)
    check(403)
    assert gate.decisions(f"--{scope.kind}", scope.stopped) == {"permit", "deny"}
    assert "permit" in gate.decisions(f"--{scope.kind}", scope.other)
