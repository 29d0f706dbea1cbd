"""Responses that the proxy makes itself."""

import json

import pytest

from sidecar.core.decision.gate import Denial
from sidecar.core.decision.snapshot import CLOSED, Snapshot
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.reason import Reason
from sidecar.gate.proxy import local_reply
from sidecar.gate.proxy.error_forms.failure import Failure, describe
from sidecar.gate.proxy.error_forms.forms import UNKNOWN_CALLER, encode_body
from sidecar.gate.proxy.local_reply import encode_last_event, retry_after_s
from tests.gate.proxy.world import EPOCH

NOW = Now(BootNs(0), WallMs(1_800_000_000_000))
SEEN = Snapshot(epoch=EPOCH, no_lease_reason=Reason.LEASE_EXPIRED, faults=(Reason.QUORUM_LOST,))


def encode_reply(reason, snapshot, *arguments, keep_alive, message=""):
    failure = Failure(reason, snapshot, reason.title, message, reason.retryable)
    return local_reply.encode_response(failure, UNKNOWN_CALLER, *arguments, keep_alive=keep_alive)


def split(answer: bytes) -> tuple[bytes, dict[bytes, bytes], bytes]:
    head, _, body = answer.partition(b"\r\n\r\n")
    line, *lines = head.split(b"\r\n")
    return line, dict(item.split(b": ", 1) for item in lines), body


@pytest.mark.parametrize("reason", list(Reason), ids=lambda reason: reason.code)
def test_every_reason_has_a_valid_reply(reason: Reason) -> None:
    line, headers, body = split(encode_reply(reason, SEEN, "ab-1", NOW, b"POST", keep_alive=True))
    assert int(line.split(b" ")[1]) == reason.status
    assert int(headers[b"content-length"]) == len(body)
    assert headers[b"content-type"] == b"application/problem+json"
    assert headers[b"cache-control"] == b"no-store"
    assert headers[b"x-epochgate-decision"] == b"deny"
    assert headers[b"x-epochgate-reason"] == reason.code.encode()
    assert headers[b"x-epochgate-decision-id"] == b"ab-1"
    assert headers[b"x-epochgate-epoch"] == b"1"
    behind = reason.status in (502, 504)
    assert headers[b"x-epochgate-origin"] == (b"upstream" if behind else b"gate")
    assert headers[b"x-should-retry"] == (b"true" if reason.retryable else b"false")
    assert (b"retry-after" in headers) == reason.retryable
    assert b"connection" not in headers
    problem = json.loads(body)
    assert list(problem) == [
        "error", "type", "title", "status", "detail", "instance", "reason", "cause", "state",
        "retryable", "causes", "validation", "epoch",
    ]  # fmt: skip
    assert problem["type"] == f"urn:epochgate:reason:{reason.code}"
    assert problem["instance"] == "urn:epochgate:decision:ab-1"
    assert (problem["state"], problem["causes"], problem["epoch"]) == ("contained", ["EG801"], 1)
    assert problem["error"]["code"] == reason.code


def test_the_message_of_the_policy_is_in_the_detail_and_in_the_openai_error() -> None:
    message = 'only "small" models here'
    answer = encode_reply(
        Reason.POLICY_DENY, SEEN, "ab-1", NOW, b"POST", keep_alive=True, message=message
    )
    problem = json.loads(split(answer)[2])
    assert problem["detail"] == f"Denied by epochgate: policy-deny (EG204): {message}"
    assert problem["error"]["message"].endswith(f" (EG204): {message}")
    plain = json.loads(
        split(encode_reply(Reason.POLICY_DENY, SEEN, "ab-1", NOW, b"POST", keep_alive=True))[2]
    )
    assert plain["detail"] == "Denied by epochgate: policy-deny (EG204)."
    assert plain["error"]["message"].endswith(" (EG204)")


def test_the_body_names_the_cause_beside_the_reason() -> None:
    failure = Failure(Reason.LEASE_EXPIRED, SEEN, "", "", retryable=True, cause=Reason.QUORUM_LOST)
    problem = json.loads(encode_body(failure, UNKNOWN_CALLER, None, NOW))
    assert (problem["reason"], problem["cause"]) == ("EG102", "EG801")


def test_retry_after_differs_between_decisions_but_is_stable_for_each() -> None:
    waits = [retry_after_s(f"ab-{number}") for number in range(100)]
    assert set(waits) == {1, 2}
    assert waits == [retry_after_s(f"ab-{number}") for number in range(100)]


def test_retry_after_also_differs_between_denials_without_a_decision_id() -> None:
    assert {retry_after_s(None) for _ in range(10)} == {1, 2}


def test_replies_to_head_and_options_have_no_body() -> None:
    for method in (b"HEAD", b"OPTIONS"):
        _, headers, body = split(
            encode_reply(Reason.STARTING, CLOSED, None, NOW, method, keep_alive=False)
        )
        assert (body, headers[b"connection"]) == (b"", b"close")
        assert b"x-epochgate-decision-id" not in headers


def test_the_last_event_is_a_single_valid_event() -> None:
    failure = describe(Denial(Reason.LEASE_EXPIRED, SEEN), NOW)
    event = encode_last_event(failure, UNKNOWN_CALLER, "ab-1", NOW)
    assert event.startswith(b"event: error\ndata: {")
    assert event.count(b"\n") == 3
    assert event.endswith(b"}\n\n")
