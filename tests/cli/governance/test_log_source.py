"""Read the files of a published log from a folder or a server, with missing and large files."""

import gzip
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from sidecar.cli.governance import log_source
from sidecar.core.log import note, tiles
from sidecar.core.reason import ProtocolError, Reason
from sidecar.terminal import CliError


def test_a_file_of_the_folder_is_read(tmp_path: Path) -> None:
    (tmp_path / "checkpoint").write_bytes(b"c")
    assert log_source.folder_source(tmp_path)("checkpoint") == b"c"


def test_a_missing_checkpoint_is_unavailable_and_a_missing_tile_is_an_error(
    tmp_path: Path,
) -> None:
    with pytest.raises(CliError, match="has no file checkpoint"):
        log_source.folder_source(tmp_path)("checkpoint")
    with pytest.raises(ProtocolError, match="tile/0/000 is missing"):
        log_source.folder_source(tmp_path)("tile/0/000")


def test_oversized_files_are_not_read(tmp_path: Path) -> None:
    (tmp_path / "checkpoint").write_bytes(b"c" * (note.MAX_BYTES + 1))
    with pytest.raises(ProtocolError) as caught:
        log_source.folder_source(tmp_path)("checkpoint")
    assert caught.value.reason is Reason.OVERSIZE


def test_a_malformed_url_is_refused_at_once() -> None:
    with pytest.raises(CliError, match="must begin with http"):
        log_source.url_source("authority:17013")


def test_an_unreachable_authority_is_an_error_with_a_hint() -> None:
    with pytest.raises(CliError, match=r"is --url its listen\.public"):
        log_source.url_source("http://127.0.0.1:1")("checkpoint")


@pytest.fixture
def served():
    """Return the answers of a web server by path, and a function that reads from that server."""
    answers = {}

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            status, headers, body = answers.get(self.path.removeprefix("/log/"), (404, {}, b""))
            self.send_response_only(status)
            for name, value in ({"Content-Length": len(body)} | headers).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.005,))
        thread.start()
        yield answers, log_source.url_source(f"http://127.0.0.1:{server.server_port}")
        server.shutdown()
        thread.join()


GZIP = {"Content-Encoding": "gzip"}
BUNDLE = tiles.bundle([b"{}"])


@pytest.mark.parametrize("path", ["checkpoint", "tile/0/000", "tile/entries/000"])
def test_a_file_that_the_server_has_compressed_is_decompressed(served, path):
    answers, fetch = served
    answers[path] = 200, GZIP, gzip.compress(BUNDLE)
    assert fetch(path) == BUNDLE


def test_a_copied_bundle_is_decompressed_but_a_hash_that_looks_like_gzip_is_not(tmp_path):
    for level in ("entries", "0"):
        (tmp_path / "tile" / level).mkdir(parents=True)
        (tmp_path / "tile" / level / "000").write_bytes(gzip.compress(BUNDLE, mtime=0))
    fetch = log_source.folder_source(tmp_path)
    assert fetch("tile/entries/000") == BUNDLE
    assert fetch("tile/0/000") == gzip.compress(BUNDLE, mtime=0)


@pytest.mark.parametrize(
    ("body", "says"),
    [
        (gzip.compress(bytes(note.MAX_BYTES + 1)), "more than"),
        (gzip.compress(b"c")[:-3], "damaged"),
    ],
    ids=["too large", "cut"],
)
def test_compressed_data_that_is_too_large_or_damaged_is_refused(served, body, says):
    answers, fetch = served
    answers["checkpoint"] = 200, GZIP, body
    with pytest.raises(ProtocolError, match=says):
        fetch("checkpoint")


def test_a_deleted_partial_tile_is_taken_from_the_full_tile(served):
    answers, fetch = served
    entries = [b"{%d}" % number for number in range(256)]
    answers["tile/entries/000"] = 200, {}, tiles.bundle(entries)
    answers["tile/0/000"] = 200, {}, bytes(range(256)) * 32
    assert fetch("tile/entries/000.p/3") == tiles.bundle(entries[:3])
    assert fetch("tile/0/000.p/3") == bytes(range(96))
    with pytest.raises(ProtocolError, match=r"tile/0/001\.p/3 is missing"):
        fetch("tile/0/001.p/3")


@pytest.mark.parametrize(
    "answer", [(429, {}, b""), (503, {}, b""), (200, {"Content-Length": 64}, bytes(32))]
)
def test_a_failing_server_is_not_taken_for_a_damaged_log(served, answer):
    answers, fetch = served
    answers["tile/0/000"] = answer
    with pytest.raises(CliError):
        fetch("tile/0/000")
