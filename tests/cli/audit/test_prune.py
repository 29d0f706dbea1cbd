"""`epochgate audit prune` without a running sidecar: the archive, and what is requested."""

import pytest

from sidecar.audit.format import log_start, segments
from sidecar.audit.read import verifier
from sidecar.audit.write import prune
from sidecar.cli.main import main
from sidecar.core import canonical
from sidecar.core.decision.gate import Gate
from tests.audit import journals
from tests.audit.journals import DENIAL, HEAD, KEY
from tests.support import builders

CONFIG = """
apiVersion: epochgate.io/v1alpha1
kind: SidecarConfig
metadata: {name: test}
spec:
  service: chat
  region: eu
  trust: {file: trust.json}
  state: {dir: state}
  listen: {inbound: "127.0.0.1:17001"}
  sync: {peers: [{id: a, url: "redis://127.0.0.1:1"}, {id: b, url: "redis://127.0.0.1:2"},
                 {id: c, url: "redis://127.0.0.1:3"}]}
"""


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "sidecar.yaml").write_text(CONFIG)
    (tmp_path / "trust.json").write_bytes(builders.trust_bytes())
    return tmp_path / "state" / "audit"


@pytest.fixture
def run(capsys):
    def call(*arguments):
        with pytest.raises(SystemExit) as ended:
            main(["audit", "prune", "--config", "sidecar.yaml", "--timeout", "0s", *arguments])
        return ended.value.code, "".join(capsys.readouterr())

    return call


def grow(folder, lines, count, *, stop=False):
    journal = journals.open_journal(folder, 1500)
    recorder = journals.make_recorder(journal, Gate())
    for _ in range(count):
        recorder.record_decision(DENIAL, HEAD, None, builders.now())
        flush = journal.start_flush()
        journal.finish_flush(flush, flush.run())
    if stop:
        recorder.record_state_change("stop", {}, builders.now())
    lines += journal.unsequenced
    journal.close()
    journals.write_checkpoint(folder, lines)


def prune_to(folder, lines, segment):
    start = journals.announce(folder, lines, segment)
    journals.write_checkpoint(folder, lines)
    prune.prune_to(folder, start)


def requests(folder):
    return {path.name.removeprefix("prune-") for path in folder.parent.glob("prune-*")}


def test_each_full_segment_is_requested_and_the_archive_verifies(folder, run, tmp_path):
    lines = journals.make_journal(folder, 12, 12, 1500)
    status, text = run("--archive", "archive")
    assert (status, "has not pruned" in text) == (124, True)
    full = [path for path in segments.find(folder) if path.stat().st_size][:-1]
    assert len(full) > 1
    assert requests(folder) == {canonical.digest(one.read_bytes().split()[-1]) for one in full}
    report = verifier.verify(tmp_path / "archive" / "pod-1", KEY)
    assert (report.verified, report.records, report.tail_records) == (True, len(lines), 0)


def test_a_later_run_continues_the_archive(folder, run, tmp_path):
    lines, start = journals.make_pruned(folder)
    run("--archive", "archive")
    prune_to(folder, lines, start.boundary.segment + 2)
    grow(folder, lines, 9, stop=True)
    status, text = run("--archive", "archive")
    assert (status, "no process writes this log" in text) == (0, True)
    report = verifier.verify(tmp_path / "archive" / "pod-1", KEY)
    assert (report.verified, report.pruned, report.size) == (True, start.pruned, len(lines))


@pytest.mark.parametrize("fault", ["other records", "more records", "gap"])
def test_nothing_is_requested_if_the_log_does_not_continue_the_archive(folder, run, fault):
    lines = journals.make_journal(folder, 8, 8, 1500)
    run("--archive", "archive")
    for request in folder.parent.glob("prune-*"):
        request.unlink()
    first = folder.parent.parent / "archive" / "pod-1" / segments.name(0)
    if fault == "gap":
        grow(folder, lines, 20)
        prune_to(folder, lines, 5)
    else:
        raw = first.read_bytes()
        first.write_bytes(raw.replace(b"EG905", b"EG904") if fault == "other records" else raw * 2)
    before = first.read_bytes()
    status, text = run("--archive", "archive")
    assert (status, "use a new folder" in text) == (65, True)
    assert (requests(folder), first.read_bytes()) == (set(), before)


def test_nothing_is_requested_if_the_archive_cannot_be_written(folder, run, tmp_path):
    journals.make_journal(folder, 8, 8, 1500)
    (tmp_path / "archive" / "pod-1" / segments.name(0)).mkdir(parents=True)
    assert run("--archive", "archive")[0] == 1
    assert not requests(folder)


@pytest.mark.parametrize(
    "arguments", [(), ("--discard", "--archive", "a"), ("--archive", "state/audit/old")]
)
def test_the_user_has_to_say_where_the_records_go(folder, run, arguments):
    journals.make_journal(folder, 8, 8, 1500)
    assert run(*arguments)[0] == 64
    assert (requests(folder), log_start.read_raw(folder)) == (set(), None)


def test_a_machine_without_the_log_is_named(folder, run):
    assert run("--discard") == (69, f"error: {folder} contains no audit log; run the command on "
                                    "the machine of the sidecar\n")  # fmt: skip
