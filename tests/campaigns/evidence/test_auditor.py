"""An auditor's questions, asked of a real fleet through the commands alone.

The fleet goes through a policy change, a time in observe mode and a halt. Then somebody removes one
log and edits a record of another. The service keeps its own list of the requests that reached it.
"""

import json
import re
import shutil
import signal
import subprocess
import urllib.error
import urllib.request
from collections import Counter

import pytest

from tests.console.fleet import CHAT, DENIED, ConsoleFleet, running
from tests.system.integration.forks import forked_fleets

pytestmark = [pytest.mark.redis, pytest.mark.slow]

STRICT = """\
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: chat}
spec:
  audit: {subject: x-user}
  model: {from: body, maxBytes: 64KiB}
  rules:
    - {name: chat, action: permit, methods: [POST], paths: [/v1/chat/completions]}
"""
WIDER = STRICT + "    - {name: text, action: permit, methods: [POST], paths: [/v1/completions]}\n"
OBSERVED = STRICT.replace("spec:\n", "spec:\n  mode: observe\n")
TEXT = "/v1/completions"
HOLDERS = ("epoch-1,resume-1=Approver One", "epoch-2,resume-2=Zweite Prüferin", "halt-1=On call")
EVIDENCE = ("--governance", "authority", "--trust", "trust/trust.json")


class Story(ConsoleFleet):
    """The fleet, and what its clients saw."""

    def __init__(self, folder):
        holders = [word for holder in HOLDERS for word in ("--holder", holder)]
        super().__init__(folder, services=["chat"] * 3, policy=STRICT, trust_options=holders)
        self.seen = []  # log, user, decision ID, reason of a denial

    def ask(self, sidecar, path=CHAT, user="ann"):
        request = urllib.request.Request(
            self.sidecars[sidecar].url + path,
            b'{"model": "llama-3", "max_tokens": 1}',
            {"content-type": "application/json", "x-user": user},
        )
        try:
            response = urllib.request.urlopen(request, timeout=30)
        except urllib.error.HTTPError as denial:
            response = denial
        with response:
            response.read()
        headers = response.headers
        denied_for = headers["x-epochgate-reason"] if response.status in (403, 503) else None
        self.seen.append((sidecar, user, headers["x-epochgate-decision-id"], denied_for))
        return denied_for

    def until_all(self, holds):
        for sidecar in self.sidecars:
            sidecar.wait_for("a change", lambda one=sidecar: holds(self.newest_report(one)))

    def change(self, policy, reason):
        seq = self.issue(policy, reason=reason)
        self.until_all(lambda report: report.epoch.seq == seq and report.state == "running")

    def happen(self):
        everybody = range(len(self.sidecars))
        assert [self.ask(one) for one in everybody] == [None] * 3
        assert self.ask(0, TEXT, "bob") == "EG204"
        self.change(WIDER, "permit text completions")
        assert self.ask(1, TEXT, "bob") is None
        self.change(OBSERVED, "try the strict policy again")
        assert [self.ask(0, TEXT), self.ask(2, TEXT, "bob")] == [None, None]
        self.change(STRICT, "enforce it")
        assert self.ask(1, DENIED) == "EG204"
        with self.halted("answers leak addresses", by="somebody"):
            self.until_all(lambda report: report.state == "halted")
            assert [self.ask(one, user="bob") for one in everybody] == ["EG901"] * 3
        assert [self.ask(one) for one in everybody] == [None] * 3
        for process in (self.console, *self.sidecars, self.authority):
            process.end(signal.SIGTERM)

    def copy_logs(self, name):
        for sidecar in self.sidecars:
            shutil.copytree(self.log_folder(sidecar), self.folder / name / sidecar.name)
        return self.folder / name

    def report(self, logs, name, *options):
        done = self.run("audit", "report", str(logs), *EVIDENCE, "-O", name, *options)
        assert (self.folder / name / "report.json").exists(), done
        return done, json.loads((self.folder / name / "report.json").read_text())


@pytest.fixture(scope="module")
def story(tmp_path_factory):
    fleet = Story(tmp_path_factory.mktemp("auditor"))
    with forked_fleets("sidecar.console.run"), running(fleet):
        fleet.open()
        fleet.happen()
        yield fleet


@pytest.fixture(scope="module")
def sound(story):
    done, report = story.report(story.copy_logs("logs"), "sound")
    assert done.status == 0, done
    return report


@pytest.fixture(scope="module")
def damaged(story):
    logs = story.copy_logs("damaged-logs")
    shutil.rmtree(logs / "chat-3")
    (segment,) = (logs / "chat-1").glob("*.jsonl")
    segment.write_bytes(segment.read_bytes().replace(b"llama-3", b"llama-4", 1))
    done, report = story.report(logs, "damaged")
    assert done.status == 80, done
    return report


def received(story):
    return story.received.read_text().split()


def findings(report, kind):
    return " ".join(one["text"] for one in report["summary"]["findings"] if one["kind"] == kind)


def test_untouched_logs_are_complete_and_their_counts_are_those_of_the_service(story, sound):
    assert sound["summary"]["verdict"] == "complete"
    total = sound["decisions"]["total"]
    assert total["sent"] == total["permitted"] == len(received(story)) == 9
    denials = Counter(reason for *_, reason in story.seen if reason)
    assert {one["code"]: one["count"] for one in total["denied_by_reason"]} == denials
    assert story.run("audit", "compare", str(story.received), "logs").status == 0


def test_the_report_names_the_policy_change_and_who_approved_it(sound):
    epochs = sound["governed"]["epochs"]
    assert (epochs[1]["reason"], epochs[1]["threshold"]) == ("permit text completions", 2)
    assert "text" in " ".join(epochs[1]["loosened"])
    signers = sorted(signer["text"].partition(" (")[0] for signer in epochs[1]["signers"])
    assert signers == ["Approver One", "Zweite Prüferin"]
    assert findings(sound, "policy-change")


def test_the_report_names_observe_mode_and_what_it_let_through(sound):
    words = [epoch["enforcement"] for epoch in sound["governed"]["epochs"]]
    assert words == ["enforced", "enforced", "observed", "enforced"]
    assert [one["counts"]["observed"] for one in sound["decisions"]["epochs"]] == [0, 0, 2, 0]
    assert sound["governed"]["replay"]["differ"] == 0
    assert "let 2 requests through" in findings(sound, "observe-mode")


def test_the_report_says_who_stopped_and_who_resumed(story, sound):
    (stop,) = sound["stops"]["stops"]
    assert (stop["state"], stop["halt"]["says_it_is"]) == ("cleared", "somebody")
    assert "On call" in json.dumps(stop["halt"]["signed_by"])
    assert "Approver One" in json.dumps(stop["clears"][0]["signed_by"])
    assert [effect["counts"]["refused"] for effect in stop["effects"]] == [1, 1, 1]
    assert "answers leak addresses" in findings(sound, "halt")
    assert "Zweite Prüferin" in (story.folder / "sound/report.html").read_text()


def test_the_model_and_the_text_of_the_policy_can_be_found(story, sound):
    (row,) = [one for one in sound["decisions"]["models"] if one["epoch"] == 2]
    assert row["requested_model"] == "llama-3"
    shown = story.command(
        "policy", "show", f"sha256:{row['policy_sha256']}", "--governance", "sound"
    )
    assert TEXT in shown


def test_the_report_names_the_removed_log_and_the_edited_record(story, sound, damaged):
    origins = [(story.log_folder(one) / "checkpoint").read_text().split()[0] for one in (0, 2)]
    edited = int(story.seen[0][2].rpartition("-")[2])
    assert damaged["summary"]["verdict"] == "not complete"
    assert origins[0] in findings(damaged, "damaged-log")
    assert re.search(rf"\b{edited}\b", findings(damaged, "damaged-log"))
    assert origins[1] in findings(damaged, "missing-log")
    lost = {one for sidecar, _, one, _ in story.seen if sidecar == 2}
    assert damaged["decisions"]["total"]["sent"] == len(set(received(story)) - lost)
    compared = story.run("audit", "compare", str(story.received), "damaged-logs", *EVIDENCE)
    assert all(one in compared.out for one in lost.intersection(received(story))), compared


def test_the_report_about_one_person_has_all_their_decisions_and_no_others(story, sound):
    digest = story.command("audit", "digest", "bob", "--digest-key", "shared.key").split()[0]
    _, report = story.report("logs", "bob", "--subject-digest", digest)
    own = {one for _, user, one, _ in story.seen if user == "bob"}
    assert {one["decision_id"] for one in report["subject"]["requests"]} == own
    files = b"".join(
        file.read_bytes() for file in (story.folder / "bob").rglob("*") if file.is_file()
    )
    others = {one for *_, one, _ in story.seen} - own
    assert not [one for one in others if f'"{one}"'.encode() in files]


@pytest.mark.parametrize(("folder", "fails"), [("sound", False), ("damaged", True)])
def test_stock_tools_verify_the_folder_as_its_instructions_say(
    story, sound, damaged, folder, fails
):
    if not all(shutil.which(tool, path="/usr/bin") for tool in ("python3", "openssl", "sha256sum")):
        pytest.skip("needs the system's python3, openssl and sha256sum")
    steps = re.findall(
        r"```sh\n(.*?)```", (story.folder / folder / "VERIFY.md").read_text(), re.DOTALL
    )
    done = subprocess.run(
        ["/bin/sh", "-ec", "".join(steps[:2])], cwd=story.folder / folder, capture_output=True,
        env={"PATH": "/usr/bin", "TRUST": str(story.folder / "trust/trust.json")}, text=True,
        check=False,
    )  # fmt: skip
    assert (done.returncode, "\nFAILED" in done.stdout) == (fails, fails), done.stdout + done.stderr


def test_the_report_can_be_made_again_and_a_changed_count_is_found(story, sound):
    again = ("audit", "report", "--trust", "trust/trust.json", "--verify")
    story.command(*again, "sound")
    changed = shutil.copytree(story.folder / "sound", story.folder / "changed") / "report.json"
    changed.write_text(re.sub(r'("observed": ?)2', r"\g<1>0", changed.read_text()))
    done = story.run(*again, "changed")
    assert (done.status, "observed" in done.out) == (80, True), done
