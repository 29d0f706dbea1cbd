"""The dates of certificates, from files and from real TLS servers."""

import asyncio
import ssl
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
import trustme

from sidecar.core.expiry import Kind
from sidecar.core.objects.trust import Role
from sidecar.runtime.config.credential_files import TlsFiles
from sidecar.runtime.config.read import read_sidecar
from sidecar.runtime.config.sections import Sink, WitnessAddress
from sidecar.runtime.host import clock, credentials, x509
from sidecar.runtime.telemetry import certificates, expiry_watch
from sidecar.runtime.telemetry.certificates import TlsServer
from tests.runtime.config import builders as config_builders
from tests.runtime.telemetry.test_logs import Lines
from tests.support import builders, rotation, tls
from tests.support.valkey import HOST
from tests.support.waiting import until

TODAY = datetime.now(UTC).replace(microsecond=0)
CA = trustme.CA()


def in_days(days):
    return int((TODAY + timedelta(days)).timestamp()) * 1000


def issue(days, ca=CA):
    return ca.issue_cert(HOST, not_before=TODAY - timedelta(300), not_after=TODAY + timedelta(days))


@pytest.fixture
async def served(tmp_path):
    """A TLS server, and its context, into which a test loads a certificate."""

    async def read_all(reader, writer):
        with suppress(OSError):
            await reader.read()
        writer.close()

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    files = TlsFiles(tmp_path / "ca.pem", tmp_path / "client.pem")
    CA.cert_pem.write_to_path(files.ca)
    issue(200).private_key_and_cert_chain_pem.write_to_path(files.cert)
    async with await asyncio.start_server(read_all, HOST, 0, ssl=context) as server:
        yield TlsServer("sink s", HOST, server.sockets[0].getsockname()[1], files), context


@pytest.mark.parametrize("days", [-1, 5, 30_000])
async def test_the_date_of_a_server_is_read_even_after_it_has_passed(served, days):
    """Dates from 2050 on have another encoding."""
    server, context = served
    issue(days, CA.create_child_ca()).configure_cert(context)
    entry = (await asyncio.to_thread(certificates.of_handshake, server))[Kind.SERVER_CERTIFICATE]
    assert (entry.not_before, entry.not_after) == (in_days(-300), in_days(days))


async def test_an_unused_certificate_in_a_bundle_is_not_reported(served):
    server, context = served
    issue(5).configure_cert(context)
    issue(-1, trustme.CA()).cert_chain_pems[0].write_to_path(server.files.ca, append=True)
    for read in (certificates.of_files, certificates.of_handshake):
        assert (await asyncio.to_thread(read, server))[Kind.CA_CERTIFICATE].not_after > in_days(999)


async def test_a_renewal_is_noticed_but_an_unverified_certificate_changes_nothing(served):
    server, context = served
    reader, found = expiry_watch.CertificateReader(server, clock.now), []
    for certificate in (issue(5), issue(90), issue(-1, trustme.CA())):
        certificate.configure_cert(context)
        pause_s = await asyncio.to_thread(reader.read)
        found.append((reader.entries[Kind.SERVER_CERTIFICATE].not_after, pause_s))
    assert found == [(in_days(5), 60), (in_days(90), 3600), (in_days(90), 60)]


async def test_a_replaced_file_is_read_and_warned_of_without_a_restart(served, monkeypatch):
    monkeypatch.setattr(expiry_watch, "PERIOD_S", 0.01)
    (server, context), lines = served, Lines()
    issue(90).configure_cert(context)
    trust = builders.make_trust(expires=2**50)
    watch = expiry_watch.ExpiryWatch(lambda: (trust, None, ()), [server], lines.log, clock.now)
    running = asyncio.create_task(watch.run())
    await until(lambda: len(watch.entries()) == 4)
    issue(80).configure_cert(context)
    issue(5).private_key_and_cert_chain_pem.write_to_path(server.files.cert)
    credentials.reload_all()
    await until(lambda: lines.read() and watch.entries()[1].not_after == in_days(80))
    running.cancel()
    messages = [line["message"] for line in lines.read() if line["event"] == "expiry"]
    assert messages == ["client certificate for sink s expires in 5 days"]


def test_a_new_trust_document_does_not_postpone_the_warnings_of_an_old_key():
    end = builders.NOW + 8 * builders.DAY_MS
    trust = builders.make_trust(issued_at=1, not_after={Role.LOG: end})
    watch = expiry_watch.ExpiryWatch(lambda: (trust, None, ()), (), Lines().log, builders.now)
    before = watch.state()[0]
    trust = rotation.make_successor(trust, issued_at=builders.NOW)
    assert watch.state()[0] == before


def test_peers_sinks_and_witnesses_with_tls_are_listed(tmp_path):
    config = read_sidecar(config_builders.write(tmp_path, config_builders.SIDECAR), {}).config
    ca = tls.Authority(tmp_path)
    redis = tls.TlsServer(tmp_path / "redis", ca, {"tls-auth-clients": "yes"}).start()
    try:
        cert, key = ca.issue("client")
        peer = replace(redis.address("a"), cert_file=cert, key_file=key)
        where = f"{HOST}:{redis.port}"
        audit = replace(
            config.audit,
            sinks=(Sink("s", "redis", f"rediss://{where}", ca_file=ca.file), Sink("o", "stdout")),
            witnesses=(WitnessAddress(f"http://{where}"), WitnessAddress(f"https://{where}")),
        )
        config = replace(config, sync=replace(config.sync, peers=(peer,)), audit=audit)
        names = [server.name for server in certificates.tls_servers(config)]
        assert names == ["peer a", "sink s", "witness 2"]
        assert {entry.name for entry in certificates.of_config(config)} == {
            "server certificate of peer a", "CA certificate of peer a",
            "client certificate for peer a", "server certificate of sink s",
            "CA certificate of sink s",
        }  # fmt: skip
    finally:
        redis.stop()


def test_a_damaged_certificate_raises_nothing_but_value_error():
    der = ssl.PEM_cert_to_DER_cert(CA.cert_pem.bytes().decode())
    for at in range(len(der)):
        for damaged in (der[:at], der[:at] + b"\xff" + der[at + 1 :]):
            with suppress(ValueError):
                x509.parse_validity(damaged)


def test_the_list_is_calculated_again_only_for_a_new_document_or_when_a_warning_is_due():
    end, lines, later_ms, calculations = builders.NOW + 7 * builders.DAY_MS + 5000, Lines(), 0, []
    trust = builders.make_trust(issued_at=1, expires=2**50)
    watch = expiry_watch.ExpiryWatch(
        lambda: (trust, None, ()), (), lines.log, lambda: builders.now(later_ms)
    )
    calculate = watch.entries
    watch.entries = lambda: calculations.append(later_ms) or calculate()
    watch.warn()
    trust = builders.make_trust(issued_at=1, expires=end)
    for later_ms in (1000, 4999, 5000, 6000):  # noqa: B007, the clock reads it
        watch.warn()
    assert calculations == [0, 1000, 5000]
    assert len(lines.read()) == 2
