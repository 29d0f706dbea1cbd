"""Lead the program of a client through the steps, and check what it reports.

A program gets the URL of the gate as its first argument, and prints `version` and its version.
It keeps one client object for all steps. For each line on its standard input, it does one step:

    call        an ordinary call
    stream      a call with a streamed response
    forbidden   a call that the policy denies
    endless     a stream that only a halt ends

It prints `piece` for each piece of a stream, and then `answer` and the text, or `error`, the kind
of error and its text. Tabs separate the fields.
"""

import os
import queue
import re
import subprocess
import threading
from contextlib import contextmanager
from dataclasses import dataclass

from sidecar.core.reason import Reason
from tests.support.paths import ROOT
from tests.system.clients.environments import NO_TELEMETRY

STEP_S = 60
HALTED = "EG901"
# Variables with which a client could find a key, a proxy or another server than the gate.
FOREIGN = re.compile(r"(OPENAI|ANTHROPIC|OLLAMA|LANGCHAIN|LANGSMITH|HF)_.*|.*_PROXY", re.IGNORECASE)


@dataclass(frozen=True)
class Report:
    """How a client is expected to report a failure.

    Attributes:
        kind: The class of its error, or what a plain client has instead, such as "status 503".
        own_text: Part of its text if the client cannot show the message of the gate, else None.
    """

    kind: str
    own_text: str | None = None

    def check(self, outcome, code):
        """Assert that a step failed in this way. `code` is a pattern for the reason code."""
        assert outcome[:2] == ["error", self.kind], f"expected {self.kind}, got {outcome}"
        text = outcome[2]
        if self.own_text is not None:
            assert self.own_text in text, f"expected {self.own_text!r}, got {outcome}"
            assert not re.search(r"EG\d{3}", text), f"the message arrives after all: {outcome}"
            return
        found = re.search(code, text)
        assert found, f"expected the message of the gate with {code}, got {outcome}"
        title = next(reason.title for reason in Reason if reason.code == found[0])
        assert title in text, f"expected {title!r}, got {outcome}"


class Conversation:
    """The running program of a client."""

    def __init__(self, child, log):
        self._child, self._log = child, log
        self._lines = queue.SimpleQueue()

    def read_lines(self):
        for line in self._child.stdout:
            self._lines.put(line.rstrip("\n").split("\t"))
        self._lines.put(None)

    def line(self):
        """Return the fields of the next line."""
        try:
            fields = self._lines.get(timeout=STEP_S)
        except queue.Empty:
            fields = None
        assert fields, f"the client ended, or was silent for {STEP_S} s:\n{self._log.read_text()}"
        return fields

    def begin(self, step):
        print(step, file=self._child.stdin, flush=True)

    def outcome(self):
        """Return the last line of a step."""
        while (fields := self.line()) == ["piece"]:
            pass
        return fields

    def do(self, step):
        self.begin(step)
        return self.outcome()


@contextmanager
def conversation(command, url, folder):
    """Run a program during the block. Even as its model hub, it knows only the URL of the gate."""
    kept = {name: value for name, value in os.environ.items() if not FOREIGN.fullmatch(name)}
    own = {"PYTHONPATH": str(ROOT), "HF_HOME": str(folder), "HF_ENDPOINT": url}
    log = folder / "client.log"
    with log.open("w") as errors, subprocess.Popen(
        command, cwd=folder, env=kept | NO_TELEMETRY | own, encoding="utf-8",
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors,
    ) as child:  # fmt: skip
        talk = Conversation(child, log)
        reader = threading.Thread(target=talk.read_lines)
        reader.start()
        try:
            yield talk
            child.stdin.close()
            assert child.wait(STEP_S) == 0, log.read_text()
        finally:
            child.kill()
            reader.join()


def _check_answer(outcome):
    assert outcome[0] == "answer", outcome
    assert re.search("one.*two", outcome[1]), outcome


def go_through(caller, talk, fleet, service):
    """Do all steps with one client, and return its version."""
    _, version = talk.line()
    _check_answer(talk.do("call"))
    _check_answer(talk.do("stream"))
    forbidden = talk.do("forbidden")
    talk.begin("endless")
    assert service.is_waiting.wait(STEP_S), talk.outcome()
    if caller.has_streams:
        assert talk.line() == ["piece"], "the first piece has to arrive before the response ends"
    with fleet.halted():
        cut, denied = talk.outcome(), talk.do("call")
    assert service.requests == 3, "a denied request must not reach the service"
    _check_answer(talk.do("call"))
    _check_answer(talk.do("stream"))
    caller.forbidden.check(forbidden, r"EG[23]\d\d")
    caller.denied.check(denied, HALTED)
    caller.cut.check(cut, HALTED)
    return version
