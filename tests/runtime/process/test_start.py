"""A process that cannot start prints one line with the problem and the fix, and opens no port."""

import re
import socket
import subprocess
import sys
import time
from pathlib import Path

import aiohttp
import pytest
import yaml

from tests.support.valkey import ValkeyServer
from tests.system.integration.harness import HOST, LONG_TTL_MS, Hand, Sidecar

pytestmark = pytest.mark.campaign

LIMIT_S = 20
IMPORTED = re.compile(r"^import time:.*\| +(\S+)$", re.MULTILINE)
ABOVE_THE_GATE = (
    "audit_report", "authority", "cli", "console", "deployment", "explain", "kubernetes", "policy",
    "terminal",
)  # fmt: skip
NOT_IN_A_PLAIN_SIDECAR = (
    "click", "google", "grpc", "rich", "sidecar.core.issuer", "sidecar.gate.ext_authz",
    "sidecar.gate.workers.worker_supervisor",
    *(f"sidecar.{name}" for name in ABOVE_THE_GATE),
)  # fmt: skip
# Libraries complain about an open session only if the garbage collector happens to find it.
COLLECTING_AT_EXIT = """
import gc
from sidecar.__main__ import main
try:
    main()
except SystemExit as end:
    status = end.code
gc.unfreeze()
gc.collect()
raise SystemExit(status)
"""


def run(*arguments: str | Path) -> tuple[int, str]:
    """Run a role to its end; exit status and what it said on stderr."""
    done = subprocess.run(
        [sys.executable, "-c", COLLECTING_AT_EXIT, "run", *map(str, arguments)],
        capture_output=True, text=True, timeout=LIMIT_S, stdin=subprocess.DEVNULL, check=False,
    )  # fmt: skip
    assert '"event": "library"' not in done.stdout  # such as "Unclosed client session"
    return done.returncode, done.stderr


class _Nowhere(ValkeyServer):
    """A peer address where nothing listens."""

    def __init__(self) -> None:
        self.port = 1


@pytest.fixture
def sidecar(tmp_path: Path) -> Sidecar:
    """A valid configuration of a sidecar whose peers are all down."""
    hand = Hand((_Nowhere(), _Nowhere(), _Nowhere()))
    hand.close()
    made = Sidecar(tmp_path / "sidecar", hand)
    document = yaml.safe_load((made.folder / "sidecar.yaml").read_text())
    for number, peer in enumerate(document["spec"]["sync"]["peers"], start=1):
        peer["url"] = f"redis://{HOST}:{number}/0"
    (made.folder / "sidecar.yaml").write_text(yaml.safe_dump(document))
    return made


def change(sidecar: Sidecar, section: str, key: str, value: object) -> Path:
    """Set one value of the configuration file; its path."""
    path = sidecar.folder / "sidecar.yaml"
    document = yaml.safe_load(path.read_text())
    document["spec"].setdefault(section, {})[key] = value
    path.write_text(yaml.safe_dump(document))
    return path


def refused(sidecar: Sidecar, path: Path, status: int, *words: str) -> None:
    """Check that the sidecar ends with this status and one error line that contains the words."""
    got, output = run("sidecar", "--config", path)
    lines = output.strip().splitlines()
    assert got == status, output
    assert len(lines) == 1, output
    assert lines[0].startswith("error: ")
    for word in words:
        assert word in lines[0]


def listening(sidecar: Sidecar) -> None:
    """Start it, and wait until it takes requests."""
    seen = len(sidecar.lines())
    sidecar.spawn()
    ends = time.monotonic() + LIMIT_S
    while not any(fact["event"] == "listening" for fact in sidecar.facts(seen)):
        assert time.monotonic() < ends, sidecar.output()
        time.sleep(0.01)


def test_a_missing_configuration_is_named(tmp_path: Path) -> None:
    status, output = run("sidecar", "--config", tmp_path / "none.yaml")
    assert status == 78
    assert "none.yaml" in output


def test_all_problems_of_a_configuration_are_reported_at_once(sidecar: Sidecar) -> None:
    change(sidecar, "sync", "quorum", 9)
    status, output = run("sidecar", "--config", change(sidecar, "sync", "tll", "4s"))
    assert status == 78
    assert "quorum" in output
    assert "tll" in output
    assert len(output.strip().splitlines()) >= 2


def test_a_local_value_less_restrictive_than_the_signed_one_is_refused(sidecar: Sidecar) -> None:
    path = change(sidecar, "sync", "skew", "1ms")
    refused(sidecar, path, 78, "spec.sync.skew", "more restrictive")


def test_a_trust_document_that_was_edited_is_refused(sidecar: Sidecar) -> None:
    path = sidecar.folder / "trust.json"
    path.write_bytes(path.read_bytes()[:-3])
    refused(sidecar, sidecar.folder / "sidecar.yaml", 69, "trust document", "trust.json")


def test_a_missing_state_folder_and_a_misspelt_variable_are_only_warnings(
    sidecar: Sidecar, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("EPOCHGATE_SYNC_POLL", "100ms")
    change(sidecar, "state", "dir", "else/where")
    try:
        listening(sidecar)
    finally:
        assert sidecar.end() == 0
    assert (sidecar.folder / "else/where").stat().st_mode & 0o777 == 0o700
    warnings = {fact["event"]: fact for fact in sidecar.facts() if fact["level"] == "warning"}
    assert warnings["state_created"]["folder"] == str(sidecar.folder / "else/where")
    assert "EPOCHGATE_SYNC__POLL" in str(warnings["setting_ignored"]["problem"])


def test_a_file_in_place_of_the_state_folder_is_named(sidecar: Sidecar) -> None:
    path = change(sidecar, "state", "dir", "trust.json")
    refused(sidecar, path, 69, "state folder", "is a file, not a folder")


@pytest.mark.parametrize("which", ["inbound", "status"])
@pytest.mark.parametrize("workers", ["1", "2"])
def test_an_occupied_port_is_named_and_the_fence_key_is_kept(
    sidecar: Sidecar, which: str, workers: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The process that uses the port may be the sidecar whose key the service knows."""
    monkeypatch.setenv("EPOCHGATE_WORKERS", workers)
    key = sidecar.folder / "fence.key"
    key.write_text("theirs")
    change(sidecar, "fence", "keyFile", "fence.key")
    with socket.socket() as taken:
        taken.bind((HOST, 0))
        taken.listen()
        port = taken.getsockname()[1]
        path = change(sidecar, "listen", which, f"{HOST}:{port}")
        refused(sidecar, path, 69, f"{which} port", str(port), f"spec.listen.{which}")
    assert key.read_text() == "theirs"


def test_a_fence_key_that_cannot_be_written_is_named(sidecar: Sidecar) -> None:
    path = change(sidecar, "fence", "keyFile", "missing/fence.key")
    refused(sidecar, path, 69, "fence key", "missing/fence.key", "spec.fence.keyFile")


@pytest.mark.parametrize("obstacle", ["another process", "no socket"])
def test_an_occupied_unix_socket_is_named(sidecar: Sidecar, obstacle: str) -> None:
    place = sidecar.folder / "s"
    path = change(sidecar, "listen", "inbound", "unix:s")
    with socket.socket(socket.AF_UNIX) as taken:
        if obstacle == "no socket":
            place.write_text("precious")
        else:
            taken.bind(str(place))
            taken.listen()
        refused(sidecar, path, 69, "inbound port", f"unix:{place}", obstacle, "spec.listen.inbound")
    assert place.exists()


def test_an_instance_key_that_others_may_read_is_refused(sidecar: Sidecar) -> None:
    key = sidecar.folder / "state" / "instance.key"
    key.write_text("{}")
    key.chmod(0o644)
    refused(sidecar, sidecar.folder / "sidecar.yaml", 69, "instance.key", "chmod 600")


def test_a_state_folder_with_the_permissions_of_a_kubernetes_mount_is_used(
    sidecar: Sidecar,
) -> None:
    """With `fsGroup`, each mount makes all files readable and writable for the group."""
    state = sidecar.folder / "state"
    for _ in range(2):
        listening(sidecar)
        assert sidecar.end() == 0
        for path in [state, *state.rglob("*")]:
            path.chmod(0o2770 if path.is_dir() else path.stat().st_mode | 0o660)
    assert sum(fact["event"] == "listening" for fact in sidecar.facts()) == 2


def test_a_closed_standard_output_is_no_error(sidecar: Sidecar) -> None:
    """The event loop aborts if it closes a socket with the descriptor of a standard stream."""
    command = [sys.executable, "-m", "sidecar", "run", "sidecar", "--config"]
    shell = ["sh", "-c", 'exec "$@" >&-', "sh", *command, str(sidecar.folder / "sidecar.yaml")]
    with subprocess.Popen(shell, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        assert any('"event": "listening"' in line for line in process.stderr)
        process.terminate()
        process.stderr.read()
    assert process.returncode == 0


def test_a_second_sidecar_on_one_journal_is_refused(sidecar: Sidecar) -> None:
    try:
        listening(sidecar)
        path = sidecar.folder / "sidecar.yaml"
        refused(sidecar, path, 69, "audit log", "another process")
    finally:
        assert sidecar.end() == 0


async def test_without_peers_the_sidecar_runs_and_denies_with_a_reason(sidecar: Sidecar) -> None:
    await sidecar.start()
    async with aiohttp.ClientSession() as session:
        async with session.post(sidecar.url + "/v1/chat/completions", json={}) as response:
            assert response.status == 503
            assert response.headers["x-epochgate-reason"] in ("EG905", "EG101")
        async with session.get(f"http://{HOST}:{sidecar.status}/readyz") as response:
            assert response.status == 503
        async with session.get(f"http://{HOST}:{sidecar.status}/livez") as response:
            assert response.status == 200
    assert sidecar.end() == 0


async def test_a_plain_sidecar_imports_only_what_it_needs_and_nothing_once_it_listens(
    sidecar: Sidecar,
) -> None:
    """Each pod pays for an import. A late one would stall requests, or fail after an upgrade."""
    sidecar.program = ("-X", "importtime", *Sidecar.program)
    try:
        await sidecar.start()
        async with aiohttp.ClientSession() as session:
            status = f"http://{HOST}:{sidecar.status}"
            for url in (sidecar.url, f"{status}/metrics", f"{status}/readyz?local&verbose"):
                async with session.get(url) as response:
                    await response.read()
    finally:
        assert sidecar.end() == 0
    before, _, after = sidecar.output().partition('"event": "listening"')
    assert IMPORTED.findall(after) == []
    modules = set(IMPORTED.findall(before))
    assert {"sidecar.gate.proxy.server", "aiohttp", "prometheus_client", "redis"} <= modules
    assert [name for name in NOT_IN_A_PLAIN_SIDECAR if name in modules] == []


def test_a_worker_does_not_import_the_libraries_of_the_status_port_and_the_peers() -> None:
    command = [sys.executable, "-X", "importtime", "-c", "import sidecar.gate.workers.worker"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_S, check=True)
    modules = set(IMPORTED.findall(done.stderr))
    assert "sidecar.runtime.telemetry.metrics" in modules
    assert not modules & {"aiohttp", "prometheus_client", "redis"}


def test_the_guarantee_is_logged_at_start_in_milliseconds(sidecar: Sidecar) -> None:
    try:
        listening(sidecar)
    finally:
        sidecar.end()
    event = next(fact for fact in sidecar.facts() if fact["event"] == "guarantee")
    assert event["superseded_epoch_honoured_ms_max"] == LONG_TTL_MS


def test_a_full_disk_at_the_first_start_leaves_no_empty_key(sidecar: Sidecar) -> None:
    command = [sys.executable, "-B", "-m", "sidecar", "run", "sidecar", "--config"]
    shell = ["sh", "-c", 'ulimit -f 0; exec "$@"', "sh", *command, sidecar.folder / "sidecar.yaml"]
    done = subprocess.run(shell, capture_output=True, text=True, timeout=LIMIT_S, check=False)
    assert (done.returncode, done.stderr[:20]) == (69, "error: instance key:")
    assert not (sidecar.folder / "state" / "instance.key").exists()
