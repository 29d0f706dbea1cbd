"""A sidecar process with mutual TLS, alone and with workers, and curl as its client."""

import asyncio
import shutil

import pytest
import trustme

from tests.gate.proxy.tls.secured import AGENT, NAME, Files
from tests.gate.test_expiry import logged, metrics, shown
from tests.runtime.process.test_signals import both
from tests.support.waiting import until

pytestmark = [
    pytest.mark.skipif(shutil.which("curl") is None, reason="needs curl"),
]
TLS = {"certFile": "tls.pem", "clientCaFile": "clients.crt"}


async def curl(world, *options):
    """Return the status and the version of HTTP."""
    process = await asyncio.create_subprocess_exec(
        "curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code} %{http_version}",
        "--json", '{"model": "m"}', *options,
        f"https://{NAME}:{world.sidecar.inbound}/v1/chat/completions",
        "--resolve", f"{NAME}:{world.sidecar.inbound}:127.0.0.1", stdout=asyncio.subprocess.PIPE,
    )  # fmt: skip
    return (await process.communicate())[0].decode()


@both(tls=TLS)
async def test_a_sidecar_serves_mutual_tls_and_follows_its_files(world):
    sidecar, files = world.sidecar, Files(world.sidecar.folder)
    client = ("--cert", files.issue(AGENT))
    served = shutil.copy(files.server, sidecar.folder / "tls.pem")
    world.hand.put_epoch(routes=world.routes)
    world.hand.pulse()
    world.hand.start()
    await sidecar.start()

    async def is_served(*options, ca=files.ca_file, version="2"):
        return await curl(world, "--cacert", ca, *client, *options) == f"200 {version}"

    await until(is_served)
    await until(lambda: is_served("--http1.1", "--tls-max", "1.2", version="1.1"))
    assert await curl(world, "--cacert", files.ca_file) == "000 0"
    await until(lambda: logged(sidecar, "tls_failed"))
    assert "sent no certificate" in logged(sidecar, "tls_failed")[0]["problem"]
    name = '{kind="server_certificate",name="certificate in tls.certFile"}'
    assert f"epochgate_expiry_timestamp_seconds{name}" in await metrics(world, sidecar.status)

    served.write_bytes(b"-----BEGIN CERTIFICATE-----\n")
    await until(lambda: logged(sidecar, "credentials_kept"))

    async def is_shown():
        return f"warning: spec.tls: certFile {served}" in await shown(sidecar.status)

    await until(is_shown)
    assert await is_served()
    other = trustme.CA()
    other.cert_pem.write_to_path(files.ca_file)
    files.issue(NAME, ca=other).replace(served)
    await until(is_served)


@both(tls=TLS)
async def test_a_sidecar_does_not_start_without_its_certificate(world):
    world.sidecar.spawn()
    assert await asyncio.to_thread(world.sidecar.wait) == 69
    assert f"certFile {world.sidecar.folder}/tls.pem: cannot be read" in world.sidecar.output()
    assert not logged(world.sidecar, "listening")
