"""What a log store keeps, skips and refuses."""

import asyncio
import errno
import gzip
import io
import shutil

import pytest

from sidecar.audit.format import checkpoints, segments, upload
from sidecar.audit.read import verifier
from sidecar.audit.sinks.log_store import pod_name
from sidecar.audit.store import receiver, stored_log
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.runtime.host import atomic_file
from tests.audit.sinks.parts import Receiver as OtherServer
from tests.campaigns.log_store.parts import TOKEN, Pod, assert_complete, files_of, lines_of


async def test_a_copy_has_the_files_of_the_original_also_after_a_restart(served, pod):
    pod.write(10)
    checkpoints.write_cosigned(pod.folder, pod.signed(8).encode())
    await pod.ship(served)
    await served.restart()
    pod.write(10)
    await pod.ship(served)
    copy = served.copy_of(pod)
    assert_complete(copy, pod)
    for name in ("00000000.jsonl", "00000003.jsonl", "checkpoint", "cosigned", "log.vkey"):
        assert (copy / name).read_bytes() == (pod.folder / name).read_bytes()
    assert not served.said("refused")


async def test_a_sidecar_that_stays_behind_still_gets_checkpoints_stored(served, pod):
    pod.write(6)
    await served.post(pod.body(0, 4))
    assert not verifier.verify(served.copy_of(pod), pod.key).verified
    pod.write(6)
    await served.post(pod.body(4, 8))
    found = verifier.verify(served.copy_of(pod), pod.key)
    assert (found.verified, found.checkpoint.size, found.tail_records) == (True, 6, 2)


@pytest.mark.parametrize(("first", "end"), [(0, 1), (0, 5), (3, 7), (9, 10), (0, 12), (9, 12)])
async def test_duplicates_are_skipped(served, pod, first, end):
    pod.write(12)
    await served.post(pod.body(0, 10))
    assert await served.post(pod.body(first, end)) == (200, {"stored_records": max(end, 10)})
    assert lines_of(served.copy_of(pod)) == pod.lines[: max(end, 10)]
    assert served.store.records == max(end, 10)


@pytest.mark.parametrize(("first", "end"), [(0, 7), (0, 10), (6, 12), (10, 12)])
async def test_another_history_of_a_log_is_refused_and_kept_as_evidence(
    served, pod, tmp_path, first, end
):
    pod.write(5)
    twin = Pod(tmp_path / "twin")
    shutil.copytree(pod.folder, twin.folder)
    twin.lines = list(pod.lines)
    pod.write(5)
    twin.write(9, at_ms=500)
    await pod.ship(served)
    status, _ = await served.post(twin.body(first, end))
    assert status == 409
    assert_complete(served.copy_of(pod), pod)
    assert (served.copy_of(pod) / stored_log.CONFLICT).read_bytes() == twin.body(first, end)
    assert [event["log"] for event in served.said("refused")] == [pod.name]
    assert "has other records" in (await twin.ship(served, until_problem=True)).problem
    pod.write(1)
    await pod.ship(served)
    assert_complete(served.copy_of(pod), pod)


async def test_a_checkpoint_with_another_root_is_not_stored(served, pod):
    pod.write(3)
    wrong = checkpoints.sign_checkpoint(Checkpoint(pod.key.name, 3, bytes(32)), pod.signer)
    assert (await served.post(pod.body(checkpoint=wrong)))[0] == 409
    assert lines_of(served.copy_of(pod)) == []


@pytest.mark.parametrize("numbers", [(0, 99), (1, 0)])
async def test_segment_numbers_must_follow_each_other(served, pod, numbers):
    pod.write(2)
    assert (await served.post(pod.body(segments=numbers)))[0] == 409
    assert len(segments.find(served.copy_of(pod))) == 1


def named(pod, name, **changes):
    """Return a request that the key of a pod has signed for a log of another name."""
    pod.key = NoteKey(name, pod.signer.public)
    return pod.body(**changes)


INVALID = {
    "signed by another key": lambda pod, other: pod.body(3, signer=other.signer),
    "changed after signing": lambda pod, _: pod.body(3).replace(b"/v1/chat", b"/v1/chit"),
    "the name of another log": lambda pod, other: named(other, pod.key.name),
    "a path as name": lambda _, other: named(other, f"epochgate/test/{other.name}-/../../../x"),
    "a path as service": lambda _, other: other.body(service="../chat"),
    "another service": lambda _, other: other.body(service="embed"),
    "the checkpoint of another": lambda pod, other: pod.body(3, checkpoint=other.signed(5)),
    "unsigned records": lambda pod, _: pod.body(3, checkpoint=pod.signed(4)),
    "no records": lambda pod, _: pod.body(0, 0),
    "too few segments": lambda pod, _: pod.body(3, segments=(0,)),
    "no JSON": lambda pod, _: pod.body(3, lines=[pod.lines[3], b"\xff"]),
    "a long line": lambda pod, _: pod.body(3, 4, lines=[pod.lines[3] + b" " * 60_000]),
    "a damaged base": lambda pod, _: pod.body(3, base="{}"),
    "nothing": lambda *_: b"",
    "decision logs": lambda *_: b'[{"labels": {}}]',
}


async def test_invalid_requests_change_nothing(served, pod, tmp_path):
    pod.write(3)
    await pod.ship(served)
    pod.write(2)
    other = Pod(tmp_path / "other", b"two")
    other.write(5)
    key, before = other.key, files_of(tmp_path)
    for case, make in INVALID.items():
        other.key = key
        assert (await served.post(make(pod, other)))[0] == 400, case
    assert files_of(tmp_path) == before
    assert served.receiver.refused["invalid"] == len(INVALID)
    assert len(served.said("refused")) == 1


async def test_the_same_key_in_another_domain_does_not_continue_a_log(served, pod):
    pod.write(3)
    await served.post(pod.body(0, 2))
    await served.restart()
    assert (await served.post(named(pod, f"epochgate/other/{pod.name}")))[0] == 409


@pytest.mark.parametrize("token", [None, "", "wrong", TOKEN + "x"])
async def test_nothing_is_stored_without_the_token(served, pod, token):
    pod.write(1)
    assert (await served.post(pod.body(), token))[0] == 401
    assert files_of(served.store.folder) == {}


async def test_a_compressed_request_is_stored_only_if_it_is_complete(served, pod):
    pod.write(1)
    body, headers = gzip.compress(pod.body()), {"Content-Encoding": "gzip"}
    assert (await served.post(body[:-1], **headers))[0] == 400
    assert await served.post(body, **headers) == (200, {"stored_records": 1})


async def test_the_size_of_a_request_is_limited_after_decompression(served):
    body = gzip.compress(bytes(upload.MAX_BYTES + 1))
    assert (await served.post(body, **{"Content-Encoding": "gzip"}))[0] == 413
    assert (await served.post(io.BytesIO(bytes(upload.MAX_BYTES + 1))))[0] == 413


async def test_a_slow_request_takes_its_place_only_for_a_limited_time(served, pod, monkeypatch):
    monkeypatch.setattr(receiver, "REQUESTS_MAX", 1)
    monkeypatch.setattr(receiver, "READ_S", 0.5)
    pod.write(1)
    body = pod.body()
    reader, writer = await asyncio.open_connection("127.0.0.1", served.port)
    head = f"Host: s\r\nAuthorization: Bearer {TOKEN}\r\nContent-Length: 9\r\nExpect: 100-continue"
    writer.write(f"POST {receiver.PATH} HTTP/1.1\r\n{head}\r\n\r\n".encode())
    await reader.readuntil(b"\r\n\r\n")
    assert (await served.post(body))[0] == 503
    assert b" 408 " in await reader.readline()
    writer.close()
    assert (await served.post(body))[0] == 200


async def test_records_are_not_confirmed_or_kept_if_their_flush_fails(served, pod, monkeypatch):
    def fail(_):
        raise OSError(errno.EIO, "Input/output error")

    pod.write(1)
    await pod.ship(served)
    pod.write(2)
    with monkeypatch.context() as patch:
        patch.setattr(atomic_file, "sync_data", fail)
        assert (await pod.ship(served, until_problem=True)).cursor.seq == 1
    assert lines_of(served.copy_of(pod)) == pod.lines[:1]
    assert served.receiver.refused["disk"] >= 1
    await pod.ship(served)
    assert_complete(served.copy_of(pod), pod)


async def test_the_answer_of_another_server_is_no_confirmation(served, pod):
    other = OtherServer()
    await other.start()
    pod.write(1)
    shipper = await pod.ship(served, until_problem=True, url=other.url)
    await other.stop()
    assert (shipper.cursor.seq, shipper.problem) == (
        0,
        "does not answer like a log store; check url",
    )


def test_a_pod_is_named_with_its_namespace():
    assert pod_name({"POD_NAMESPACE": "models", "POD_NAME": "chat-1"}) == "models/chat-1"
    assert pod_name({}) not in ("", "/")
