from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
import trustme

from sidecar.core.instant import Now
from sidecar.runtime.config import credential_files, tls_keys
from sidecar.runtime.config.credential_files import ServerTls
from sidecar.runtime.host import clock
from sidecar.runtime.process import tls_renewal
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import certificates
from tests.support.waiting import until


def write_pair(folder, *, key_of=None):
    folder.mkdir()
    issued = trustme.CA().issue_cert("gate.test")
    issued.cert_chain_pems[0].write_to_path(folder / "tls.crt")
    (key_of or issued).private_key_pem.write_to_path(folder / "tls.key")
    return issued


def swap(link, folder):
    """Replace all files at once, as the kubelet does."""
    link.with_name("next").symlink_to(folder)
    link.with_name("next").replace(link)


async def test_a_broken_pair_keeps_the_context_and_a_good_one_replaces_it(tmp_path, monkeypatch):
    monkeypatch.setattr(tls_renewal, "PERIOD_S", 0.01)
    data = tmp_path / "..data"
    write_pair(tmp_path / "broken", key_of=write_pair(tmp_path / "first"))
    write_pair(tmp_path / "second")
    swap(data, tmp_path / "first")
    tls = tls_renewal.RenewedTls(ServerTls(data / "tls.crt", data / "tls.key"))
    await tls._files.current()
    first = tls.context
    tls.start()
    swap(data, tmp_path / "broken")
    await until(lambda: tls.problem)
    assert "tls.key: does not belong to the certificate" in tls.problem
    assert tls.context is first
    swap(data, tmp_path / "second")
    await until(lambda: tls.problem is None)
    assert tls.context is not first
    tls.stop()


def test_a_missing_file_stops_the_start(tmp_path):
    with pytest.raises(StartError, match=r"spec\.tls: certFile .*/none: cannot be read"):
        tls_renewal.RenewedTls(ServerTls(tmp_path / "none"))


def test_a_ca_of_clients_needs_a_certificate(tmp_path):
    values = {"tls.certFile": None, "tls.keyFile": None, "tls.clientCaFile": tmp_path}
    assert list(tls_keys.find_errors(values)) == [
        ("tls.certFile", "is required, because tls.clientCaFile is set")
    ]


@pytest.mark.parametrize("wrong", ["begins later", "has an expired issuer"])
async def test_a_chain_that_is_not_valid_now_waits_until_it_is(tmp_path, monkeypatch, wrong):
    monkeypatch.setattr(tls_renewal, "PERIOD_S", 0.01)
    file, ca, now = tmp_path / "tls.pem", trustme.CA(), datetime.now(UTC)
    ca.issue_cert("gate.test").private_key_and_cert_chain_pem.write_to_path(file)
    settings = ServerTls(file)
    tls = tls_renewal.RenewedTls(settings)
    await tls._files.current()
    first, is_early = tls.context, wrong == "begins later"
    issued = ca.issue_cert("gate.test", not_before=now + timedelta(hours=1 if is_early else -9))
    expired = ca.issue_cert("issuer.test", not_after=now - timedelta(hours=1)).cert_chain_pems[0]
    chain = issued.private_key_and_cert_chain_pem.bytes() + expired.bytes() * (not is_early)
    file.write_bytes(chain)
    tls.start()
    await until(lambda: tls.problem)
    assert ("valid only from" if is_early else "of the chain expired") in tls.problem
    assert tls.context is first
    real = clock.now()
    assert (certificates.of_own_files(settings)[0].not_after < real.wall) is not is_early
    valid_at = Now(real.boot, real.wall + (2 if is_early else -2) * 3_600_000)
    monkeypatch.setattr(credential_files, "clock", SimpleNamespace(now=lambda: valid_at))
    await until(lambda: tls.problem is None)
    assert tls.context is not first
    tls.stop()
