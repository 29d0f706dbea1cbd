"""The index follows logs that appear, grow, are copied, pruned and damaged."""

import errno
import os
import shutil

import pytest

from sidecar.audit.format import log_start, segments
from sidecar.audit.format.log_start import LogStart, SegmentBoundary
from sidecar.console.lineage import copies, log_folders, segment_reader
from sidecar.console.lineage.updater import Updater

FIRST, SECOND = segments.name(0), segments.name(1)


def finished_log(logs, decisions=4, cut=None):
    """Return a folder and its IDs, newest first. `cut` is the first line of a second segment."""
    writer = logs.writer()
    ids = [writer.decide(1000 + n).decision_id for n in range(decisions)]
    writer.sign()
    if cut is not None:
        lines = lines_of(writer.folder)
        (writer.folder / FIRST).write_bytes(b"".join(lines[:cut]))
        (writer.folder / SECOND).write_bytes(b"".join(lines[cut:]))
    return writer.folder, ids[::-1]


def lines_of(folder):
    return (folder / FIRST).read_bytes().splitlines(keepends=True)


def problems(status):
    return [(problem.folder, problem.problem) for problem in status.problems]


def outcomes(logs):
    return [row["outcome"] for row in logs.search().rows]


def test_a_line_is_indexed_once_it_is_complete(logs):
    folder, ids = finished_log(logs, 2)
    whole = (folder / FIRST).read_bytes()
    ends = [len(line) for line in lines_of(folder)]
    for size, expected in (
        (ends[0] - 1, []), (ends[0], [None]), (sum(ends[:2]) + 9, ["permit"]),
        (len(whole), ["permit"] * 2),
    ):  # fmt: skip
        (folder / FIRST).write_bytes(whole[:size])
        assert problems(logs.update()) == []
        assert outcomes(logs) == expected
    assert logs.ids() == ids


def test_an_interrupted_update_continues_without_reading_anything_twice(logs, monkeypatch):
    _, ids = finished_log(logs, 20)
    monkeypatch.setattr(segment_reader, "BATCH_BYTES", 2000)
    steps = logs.updater.update(list(log_folders.find(logs.folders)))
    for _ in range(4):
        next(steps)
    logs.connection.commit()
    half = logs.updater.status(is_ready=False)
    next(steps)
    logs.connection.rollback()
    assert 0 < half.read_bytes < half.total_bytes

    starts, read = [], segments.read
    monkeypatch.setattr(segments, "read", lambda path, at: starts.append(at) or read(path, at))
    logs.updater = Updater(logs.connection)
    assert logs.update().records == 40
    assert (min(starts), logs.ids(), set(outcomes(logs))) == (half.read_bytes, ids, {"permit"})


def test_a_log_that_is_there_twice_counts_once_and_outlives_either_folder(logs):
    folder, ids = finished_log(logs)
    short = shutil.copytree(folder, logs.folder / "archive" / "short")
    (short / FIRST).write_bytes(b"".join(lines_of(folder)[:3]))  # ends before an outcome
    logs.folders += [folder]
    status = logs.update()
    assert (status.logs, status.decisions, logs.ids()) == (2, 4, ids)
    assert outcomes(logs) == ["permit"] * 4
    assert [one.folder for one in logs.read(copies.find_indexed, ids[-1])] == [folder, short]

    shutil.rmtree(short)
    assert (logs.update().decisions, logs.ids()) == (4, ids)
    shutil.rmtree(folder)
    logs.folders.pop()
    assert (logs.update().decisions, logs.ids()) == (0, [])


def test_a_forged_copy_does_not_hide_the_real_record(logs):
    folder, ids = finished_log(logs, 1)
    forged = shutil.copytree(folder, logs.folder / "a-copy")
    (forged / FIRST).write_bytes(lines_of(folder)[0].replace(b'"route":"chat"', b'"route":"fake"'))
    logs.update()
    assert logs.ids("route:chat") == logs.ids("route:fake") == ids


def test_pruned_decisions_leave_the_index_also_before_their_file_is_deleted(logs):
    folder, ids = finished_log(logs, cut=4)
    assert logs.update().decisions == 4
    start = LogStart(SegmentBoundary(1, 4, "0" * 64, (bytes(32),)), 7)
    (folder / log_start.BASE).write_bytes(log_start.encode(start))
    status = logs.update()
    assert (status.decisions, logs.ids(), problems(status)) == (2, ids[:2], [])


def test_segments_that_arrive_in_the_wrong_order_keep_their_outcomes(logs):
    folder, ids = finished_log(logs, cut=3)
    (folder / FIRST).rename(folder / "late")
    assert problems(logs.update()) == [(str(folder), f"The log is damaged: {FIRST} is missing.")]
    assert logs.ids() == ids[:2]
    (folder / "late").rename(folder / FIRST)
    assert problems(logs.update()) == []
    assert (logs.ids(), outcomes(logs)) == (ids, ["permit"] * 4)


@pytest.mark.parametrize(
    ("damage", "problem", "decisions"),
    [
        (lambda lines: [b"\xff{\n", *lines[1:]], "the line at byte 0 is no valid record", 3),
        (lambda lines: [b"x" * 200_000 + b"\n", *lines], "the line at byte 0 is no valid", 4),
        (lambda lines: [lines[0].replace(b"POST", b"HEAD"), *lines[1:]], "before record 1 was", 4),
        (lambda lines: lines[2:3] + lines[:2], "a record before record 0 was changed", 3),
        (lambda lines: lines[:2], "its last records were changed or removed", 2),
    ],
)
def test_damage_to_an_indexed_log_is_named_until_it_is_repaired(logs, damage, problem, decisions):
    folder, ids = finished_log(logs, cut=6)
    logs.update()
    lines = lines_of(folder)
    (folder / "next").write_bytes(b"".join(damage(lines)))
    (folder / "next").replace(folder / FIRST)
    status = logs.update()
    ((where, text),) = problems(status)
    assert (where, status.decisions) == (str(folder), decisions)
    assert text.startswith(FIRST)
    assert problem in text
    (folder / FIRST).write_bytes(b"".join(lines))
    assert (problems(logs.update()), logs.ids()) == ([], ids)


def test_what_cannot_be_read_is_named_and_the_rest_is_indexed(logs, monkeypatch):
    (broken, _), (_, ids) = finished_log(logs), finished_log(logs)
    logs.folders += [logs.folder / os.fsdecode(b"gone\xff")]
    read = segments.read

    def fail(path, start):
        if path.parent == broken:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return read(path, start)

    monkeypatch.setattr(segments, "read", fail)
    assert problems(logs.update()) == [
        (str(broken), f"{FIRST} cannot be read: Input/output error."),
        (f"{logs.folder}/gone\\xff", "The folder cannot be read: No such file or directory."),
    ]
    assert logs.ids() == ids
    monkeypatch.undo()
    assert logs.update().decisions == 8


def test_finds_the_logs_of_workers_and_of_a_log_store_but_follows_no_link(logs):
    folder, _ = finished_log(logs)
    expected = [folder, folder / "worker-0", logs.folder / "store/logs/_set-aside/old.1"]
    for target in (logs.folder / "store/scratch/new", *expected[:0:-1]):
        shutil.copytree(folder, target)
    (folder / "loop").symlink_to(logs.folder)
    os.mkfifo(folder / "worker-0" / log_start.BASE)
    assert [log.path for log in log_folders.find(logs.folders)] == expected
