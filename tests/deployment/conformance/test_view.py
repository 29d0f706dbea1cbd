"""The sidecar to inspect: the options that name it, and what is read from it."""

import asyncio
import json
import socket
import ssl
from contextlib import suppress
from pathlib import Path

import pytest

from sidecar.deployment.conformance import target
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.view import (
    Answer,
    View,
    codes,
    gauge,
    unmet_validations,
    verdict,
)
from sidecar.deployment.local_fleet.transport import Transport
from sidecar.terminal import CliError
from tests.support.tls import Authority
from tests.support.valkey import HOST

STATE = {
    "validations": [
        {"number": 1, "holds": True, "reasons": []},
        {"number": 6, "holds": False, "reasons": ["EG601"]},
    ]
}


def test_a_denial_names_its_reason_and_what_is_behind_it() -> None:
    answer = Answer(503, {"x-epochgate-reason": "EG102"}, b'{"causes": ["EG801"]}')
    assert answer.codes == ["EG102", "EG801"]
    assert str(answer) == "503 EG102 EG801"


def test_a_body_other_than_a_json_object_counts_as_empty() -> None:
    assert Answer(200, {}, b"[1]").document == Answer(200, {}, b"<html>").document == {}


def test_a_validation_that_is_not_shown_does_not_hold() -> None:
    assert verdict(STATE, 1) == (True, [])
    assert verdict(STATE, 6) == (False, ["EG601"])
    assert verdict(STATE, 8) == (False, ["not shown"])
    assert unmet_validations(STATE) == {6: ["EG601"]}


def test_a_gauge_is_found_by_its_number() -> None:
    samples = {'epochgate_validation{number="1",name="a"}': 1.0, "epochgate_validation": 0.0}
    assert gauge(samples, 1) == 1
    assert gauge(samples, 2) is None


def test_records_are_read_in_order_and_a_half_written_one_is_left_out(tmp_path: Path) -> None:
    lines = [
        {"type": "lifecycle", "detail": {"evidence": {"reasons": ["EG801"]}}},
        {"type": "sync"},
    ]
    whole = "\n".join(json.dumps(line) for line in lines)
    (tmp_path / "0.jsonl").write_text(f'{whole}\n{{"type": "dec')
    view = View("", "", tmp_path)
    assert [record["type"] for record in view.records()] == ["lifecycle", "sync"]
    assert codes(view.records("lifecycle")) == {"EG801"}


def test_without_options_there_is_no_sidecar_to_inspect() -> None:
    assert target.find_view(None, None, None) is None


def test_urls_are_those_of_status_port_and_inbound_listener(tmp_path: Path) -> None:
    found = target.find_view("http://h:1/,http://h:2/", tmp_path, None)
    assert found is not None
    assert (found.status, found.inbound, found.journal) == ("http://h:1", "http://h:2", tmp_path)


def test_a_configuration_contains_urls_and_audit_folder(tmp_path: Path) -> None:
    deployment = Deployment(tmp_path)
    deployment.close()
    gate = deployment.here
    gate.sidecar.configure()
    found = target.find_view(None, None, gate.sidecar.file)
    assert found is not None
    assert (found.status, found.inbound) == ("http://127.0.0.1:0", "http://127.0.0.1:0")
    assert found.journal is None  # it cannot be read: there is none yet


@pytest.mark.parametrize(
    "said",
    [
        ("ftp://h:1", None, None),
        ("http://h:1,h:2", None, None),
        (None, Path("audit"), None),
        ("http://h:1", None, Path("sidecar.yaml")),
    ],
)
def test_contradictory_options_are_refused(
    said: tuple[str | None, Path | None, Path | None],
) -> None:
    with pytest.raises(CliError):
        target.find_view(*said)


async def test_no_socket_stays_open_if_the_sidecar_does_not_finish_the_tls_shutdown(tmp_path):
    ca, context = Authority(tmp_path), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*ca.issue("sidecar"))

    def answer(listener):
        with context.wrap_socket(listener.accept()[0], server_side=True) as connection:
            connection.recv(4096)
            connection.sendall(b"HTTP/1.1 405 No\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
            plain = socket.socket(fileno=connection.detach())
        with plain, suppress(ConnectionResetError):
            plain.settimeout(10)  # shorter than the 30 s for which asyncio waits for a shutdown
            while plain.recv(4096):
                pass

    with socket.create_server((HOST, 0)) as listener:
        view = View(f"https://{HOST}:{listener.getsockname()[1]}", "")
        view.transport, view.trusted = Transport.HTTP1_TLS, ca.file
        has_closed = asyncio.get_running_loop().run_in_executor(None, answer, listener)
        async with view.connected():
            assert (await view.ask("TRACE")).status == 405
        await has_closed
