"""A power loss on a watched disk keeps exactly what was flushed."""

from sidecar.deployment.conformance.watched_disk import WatchedDisk


def test_a_power_loss_cuts_each_file_to_its_size_at_the_latest_flush(tmp_path):
    log, copy = tmp_path / "flushes", tmp_path / "copy"
    disk = WatchedDisk(log, tmp_path)
    for name in ("0.jsonl", "checkpoint"):
        (tmp_path / name).write_text("a\nb\nc\n")
    inode = (tmp_path / "0.jsonl").stat().st_ino
    log.write_text(f"{inode} 2\n{inode} 4\n{inode} 6")  # the last line is still being written
    disk.copy_after_power_loss(copy)
    assert disk.flushed_records() == (copy / "0.jsonl").read_bytes() == b"a\nb\n"
    assert (copy / "checkpoint").read_bytes() == b""
