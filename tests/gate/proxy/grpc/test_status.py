"""The status of a gRPC call that the gate denies or cuts."""

import re
from base64 import b64decode
from dataclasses import replace
from urllib.parse import unquote

import grpc
import pytest

from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.grpc_code import GrpcCode
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.reason import Reason
from sidecar.gate.proxy.error_forms.failure import Failure
from sidecar.gate.proxy.grpc import status as grpc_status
from sidecar.gate.proxy.local_reply import retry_after_s
from tests.core.decision.test_gate import LEASE, OPEN
from tests.gate.proxy.grpc.google_rpc import read_status
from tests.gate.proxy.world import EPOCH

NOW = Now(BootNs(0), WallMs(1_800_000_000_000))
CLOSED = Snapshot(epoch=EPOCH, no_lease_reason=Reason.LEASE_EXPIRED, faults=(Reason.QUORUM_LOST,))
# All other reasons close the gate or say that the service cannot be reached, and have status 14.
CODES = {
    3: "EG001",
    4: "EG005 EG013 EG022",
    7: "EG014 EG204 EG207 EG302 EG303 EG306",
    8: "EG002 EG003 EG004",
    12: "EG006 EG007 EG008 EG009 EG010 EG011",
}


def told(reason, message="", decision_id="ab-1", snapshot=CLOSED, cause=None):
    failure = Failure(reason, snapshot, reason.title, message, reason.retryable, cause)
    lines = grpc_status.status_lines(failure, decision_id, NOW)
    assert re.fullmatch(rb"([a-z-]+: [ -~]*[!-~]\r\n){3}", lines)
    assert len(lines) < 5000
    headers = dict(line.split(": ", 1) for line in lines.decode().splitlines())
    status, details = read_status(b64decode(headers["grpc-status-details-bin"] + "=="))
    assert status.code == int(headers["grpc-status"])
    assert status.message == unquote(headers["grpc-message"], errors="strict")
    return status, details


@pytest.mark.parametrize("reason", list(Reason), ids=lambda reason: reason.code)
def test_every_reason_has_its_status_and_only_a_retryable_one_has_a_delay(reason):
    status, details = told(reason)
    assert status.code == next((code for code, of in CODES.items() if reason.code in of), 14)
    assert f"{reason.title} ({reason.code})" in status.message
    assert (details["ErrorInfo"].reason, details["ErrorInfo"].domain) == (
        reason.code,
        "epochgate.io",
    )
    assert ("RetryInfo" in details) == reason.retryable


def test_the_details_have_the_facts_of_the_problem_document():
    _, details = told(Reason.LEASE_EXPIRED, cause=Reason.QUORUM_LOST)
    assert dict(details["ErrorInfo"].metadata) == {
        "origin": "gate",
        "cause": "EG801",
        "state": "contained",
        "retryable": "true",
        "decisionId": "ab-1",
        "epoch": "1",
    }
    assert details["RetryInfo"].retry_delay.seconds == retry_after_s("ab-1")


def test_what_is_not_known_is_left_out():
    _, details = told(Reason.UPSTREAM_TIMEOUT, decision_id=None, snapshot=Snapshot())
    metadata = details["ErrorInfo"].metadata
    assert metadata["origin"] == "upstream"
    assert not {"decisionId", "epoch"} & set(metadata)


@pytest.mark.parametrize("message", ["100%25 größer ✓", "a\r\ngrpc-status: 0", "space "])
def test_the_message_of_the_policy_arrives_and_cannot_add_a_header(message):
    assert told(Reason.POLICY_DENY, message)[0].message.endswith(f"(EG204): {message.rstrip()}")


@pytest.mark.parametrize("start", ["", "a", "ab"])
def test_a_long_message_is_shortened_between_two_characters(start):
    assert told(Reason.POLICY_DENY, start + "✓" * 5000)[0].message.endswith("✓✓")


def test_an_internal_error_of_an_open_gate_is_not_called_unavailable():
    lease = replace(LEASE, wall_deadline=NOW.wall + 1000)
    assert told(Reason.INTERNAL_ERROR, snapshot=replace(OPEN, lease=lease))[0].code == 13


def test_the_codes_are_those_of_the_grpc_library():
    assert {code.name: code.value for code in GrpcCode} == {
        code.name: code.value[0] for code in grpc.StatusCode
    }
