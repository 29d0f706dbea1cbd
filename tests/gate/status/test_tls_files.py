from sidecar.gate.status.tls_files import TlsFileWatch
from sidecar.runtime.config.credential_files import ServerTls, TlsFiles, UpstreamTls
from sidecar.runtime.config.sections import Proxy
from sidecar.runtime.process import tls_renewal
from tests.support.tls import Authority
from tests.support.waiting import until


async def test_broken_files_are_a_problem_and_the_dates_in_use_stay(tmp_path, monkeypatch):
    monkeypatch.setattr(tls_renewal, "PERIOD_S", 0.01)
    ca = Authority(tmp_path)
    cert, key = ca.issue("gate")
    upstream = UpstreamTls("model.test", TlsFiles(ca.file, cert, key))
    watch = TlsFileWatch(Proxy(None, tls=ServerTls(cert, key, ca.file), upstream_tls=upstream))
    before = watch.expiries()
    assert [entry.name for entry in before] == [
        "certificate in tls.certFile", "certificate in tls.clientCaFile",
    ]  # fmt: skip
    assert watch.problems == []
    cert.write_bytes(cert.read_bytes()[:200])
    await until(lambda: len(watch.problems) == 2)
    watch.close()
    assert watch.problems[0].startswith(f"spec.tls: certFile {cert}: is incomplete")
    assert watch.problems[1].startswith(f"spec.upstreamTls: certFile {cert}: is incomplete")
    assert watch.expiries() == before
