"""Each decoder with its stored inputs, and with mutations from a fixed seed.

`make fuzz` tests more inputs, guided by coverage, and stores its findings in the corpus.
"""

import json
import random
import subprocess
import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from sidecar.audit.read import verifier
from sidecar.core import canonical, envelope
from sidecar.core.reason import ProtocolError, Reason
from sidecar.gate.proxy.http1 import header_names, serializer
from sidecar.gate.proxy.http1.request_parser import RequestParser
from sidecar.runtime.config.read import read_any
from sidecar.runtime.config.sections import Limits
from tests.support.paths import ROOT
from tests.system.fuzz import budgets, corpus, exchanges, files, objects, pods
from tests.system.fuzz.exchanges import read_requests
from tests.system.fuzz.mutate import blindly
from tests.system.fuzz.targets import TARGETS

CORPUS_MAX_BYTES = 400 * 1024


def mutations(name: str) -> list[bytes]:
    target, rng = TARGETS[name], random.Random(name)
    inputs = [*target.seeds(), *corpus.load(name)]
    return [blindly(rng, rng.choice(inputs), target.words) for _ in range(target.tries)]


@pytest.mark.parametrize("name", TARGETS)
def test_stored_inputs_pass(name: str) -> None:
    for data in corpus.load(name):
        TARGETS[name].check(data)


@pytest.mark.parametrize("name", TARGETS)
def test_seeds_and_their_mutations_pass(name: str) -> None:
    for data in (*TARGETS[name].seeds(), *mutations(name)):
        try:
            TARGETS[name].check(data)
        except Exception as error:
            error.add_note(f"input: {data!r}")
            raise


def test_every_input_is_written_and_read_unchanged() -> None:
    rng = random.Random(1)
    for size in range(300):
        data = bytes(rng.choice(b"'\"\\\nab\xff\0") for _ in range(size % 30))
        assert corpus.unwritten(corpus.written(data)) == data
        assert "\n" not in corpus.written(data)


def test_the_corpus_is_small_and_names_a_decoder() -> None:
    paths = list(corpus.FOLDER.iterdir())
    assert {path.stem for path in paths} <= TARGETS.keys()
    assert sum(path.stat().st_size for path in paths) < CORPUS_MAX_BYTES


# The seeds must be accepted, or the checks would prove nothing.


OBJECTS = [name for name, target in TARGETS.items() if target.check.__module__ == objects.__name__]


@pytest.mark.parametrize("name", OBJECTS)
def test_a_seed_of_a_signed_or_stored_object_is_accepted(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    plain, taken = objects.accepted, list[object]()

    def seen(decode: Callable[[], object]) -> object:
        value = plain(decode)
        taken.append(value)
        return value

    monkeypatch.setattr(objects, "accepted", seen)
    for data in TARGETS[name].seeds():
        taken.clear()
        TARGETS[name].check(data)
        # A reply of a peer is never refused as a whole; invalid parts are ignored.
        assert name == "reply" or any(value is not None for value in taken)


@pytest.mark.parametrize("data", TARGETS["request"].seeds())
def test_a_seed_of_a_request_is_read_to_its_end(data: bytes) -> None:
    stream = read_requests([data], exchanges.SHELL, exchanges.LIMITS, exchanges.IN_TURNS)
    assert stream.fault is None
    assert stream.requests
    assert all(one.complete for one in stream.requests)


@pytest.mark.parametrize("data", TARGETS["response"].seeds())
def test_a_seed_of_a_response_is_relayed_to_its_end(data: bytes) -> None:
    assert exchanges.relay([data[1:]], data[0]).ended == "complete"


def test_a_seed_of_replies_adds_its_pod_to_the_fleet() -> None:
    assert pods.read_fleet(pods.REPLIES[0]).members


def test_a_seed_of_a_file_is_read(tmp_path: Path) -> None:
    for data in TARGETS["config"].seeds():
        (tmp_path / "config.yaml").write_bytes(data)
        assert read_any(tmp_path / "config.yaml", {}).origins
    folder, lines = files.journal()
    (folder / "00000000.jsonl").write_bytes(files.journal_seed())
    assert verifier.verify(folder, files.KEY).verified
    assert len(lines) == files.RECORDS


# The checks must detect planted faults.


def test_an_input_that_takes_too_long_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(budgets, "CPU_MAX_S", 0.0001)
    with pytest.raises(AssertionError, match="of CPU time"):
        budgets.check(lambda _: sum(range(100_000)), b"")


def test_an_input_that_takes_too_much_memory_is_detected() -> None:
    code = (
        "from tests.system.fuzz import budgets\n"
        "budgets.limit_memory(); bytes(2 * budgets.MEMORY_MAX_BYTES)"
    )
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, check=False)
    assert b"MemoryError" in done.stderr


def test_a_reserved_header_that_is_forwarded_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(header_names, "RESERVED", b"nothing-has-this-name")
    monkeypatch.setattr(exchanges, "SHELL", RequestParser(exchanges.LIMITS))
    with pytest.raises(AssertionError):
        TARGETS["request"].check(b"GET / HTTP/1.1\r\nHost: a\r\nX_Epochgate-Epoch: 1\r\n\r\n")


def test_a_head_with_a_different_framing_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    plain = serializer.request_head
    monkeypatch.setattr(
        serializer, "request_head", lambda asked, *rest: plain(replace(asked, length=1), *rest)
    )
    with pytest.raises(AssertionError):
        TARGETS["request"].check(TARGETS["request"].seeds()[1])


def test_a_result_that_depends_on_how_bytes_were_split_is_detected(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    plain = exchanges.find_head

    def forgetful(data: bytes, searched: int, limits: Limits) -> tuple[int, int]:
        if searched:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "planted")
        return plain(data, searched, limits)

    monkeypatch.setattr(exchanges, "find_head", forgetful)
    with pytest.raises(AssertionError):
        TARGETS["request"].check(TARGETS["request"].seeds()[0])


def test_a_forged_object_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    beat = TARGETS["envelope"].seeds()[0]
    forged = beat.replace(b'"payload":"e', b'"payload":"f')
    TARGETS["envelope"].check(forged)
    monkeypatch.setattr(envelope, "verify", lambda *_: True)
    with pytest.raises(AssertionError):
        TARGETS["envelope"].check(forged)


def test_a_second_encoding_of_an_object_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    order = TARGETS["halt"].seeds()[0]
    monkeypatch.setattr(canonical, "parse", lambda raw, _: json.loads(raw))
    with pytest.raises(AssertionError):
        TARGETS["halt"].check(order + b" ")


def test_a_response_with_more_than_the_upstream_sent_is_detected(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(serializer, "LAST_CHUNK", b"0\r\n\r\nHTTP/1.1 200 OK\r\n\r\n")
    with pytest.raises(AssertionError):
        TARGETS["response"].check(TARGETS["response"].seeds()[1])
