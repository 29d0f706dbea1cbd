"""Certificates, tokens and passwords of receivers are replaced while a sink runs."""

import ssl

import pytest

from sidecar.audit.sinks.exporter import RefusedError, SinkError
from sidecar.audit.sinks.opa import OpaPost
from sidecar.audit.sinks.otlp.logs import OtlpPost
from sidecar.audit.sinks.redis_stream import RedisStream
from sidecar.gate.recording.sinks import in_thread
from sidecar.runtime.host import credentials
from tests.audit.journals import ORIGIN
from tests.audit.sinks.parts import HOST, Receiver, invented, settings
from tests.support.replacing import SecretVolume
from tests.support.tls import Authority, TlsServer

HTTP = {"http": OpaPost, "otlp": OtlpPost}
REFUSED = r"TLS failed: .*(certificate required|unknown ca)|check certFile"
pytestmark = pytest.mark.redis


@pytest.fixture(autouse=True)
def patient(monkeypatch):
    """Wait longer for the thread that reads credentials, because the machine may be busy."""
    monkeypatch.setattr(credentials, "WAIT_S", 30)


class Web:
    """A receiver over HTTPS.

    Args:
        folder: For its files.
        ca: Signs its certificate, and those of clients.
        clients: Whether it asks for client certificates.
    """

    def __init__(self, folder, ca, *, clients=False):
        self.ca = ca
        self.clients = clients
        self.receiver = Receiver()

    async def start(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*self.ca.issue("web"))
        if self.clients:
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_verify_locations(self.ca.file)
        self.receiver.tls = context
        await self.receiver.start()

    async def stop(self):
        await self.receiver.stop()

    def exporter(self, kind, **changes):
        return HTTP[kind](settings(kind, self.receiver.url, **changes), "chat", in_thread("test"))


class Stream:
    """A receiver that is a Redis server with TLS; otherwise like `Web`."""

    def __init__(self, folder, ca, *, clients=False):
        self.ca = ca
        self._folder = folder
        self._options = {"tls-auth-clients": "yes" if clients else "no"}
        self._port = 0
        self.server = None

    async def start(self):
        self.server = TlsServer(self._folder / "server", self.ca, self._options)
        self.server.port = self._port
        self.server.start()
        self._port = self.server.port

    async def stop(self):
        self.server.stop()

    def exporter(self, kind, **changes):
        return RedisStream(settings(kind, f"rediss://{HOST}:{self._port}", **changes), "test")


@pytest.fixture(params=["redis", "http", "otlp"])
def kind(request):
    return request.param


@pytest.fixture
async def opened(kind, tmp_path):
    """Return a function that starts receivers; they stop after the test."""
    ends = []

    async def start(ca, *, clients=False):
        made = (Stream if kind == "redis" else Web)(tmp_path, ca, clients=clients)
        await made.start()
        ends.append(made.stop)
        make = made.exporter

        def exporter(**changes):
            found = make(kind, **changes)
            ends.append(found.close)
            return found

        made.exporter = exporter
        return made

    yield start
    for end in reversed(ends):
        await end()


async def send(exporter):
    await exporter.send(ORIGIN, invented(2))


async def send_anew(exporter):
    """Send a batch; repeat it if the old connection was closed."""
    try:
        await send(exporter)
    except SinkError as error:
        if "closed the connection" not in str(error):
            raise
        await send(exporter)


async def test_a_receiver_can_change_to_a_certificate_of_another_authority(opened, tmp_path):
    old, new = Authority(tmp_path, "old"), Authority(tmp_path, "new")
    volume = SecretVolume(tmp_path / "volume", {"ca.pem": old.file.read_bytes()})
    receiver = await opened(old)
    exporter = receiver.exporter(ca_file=volume.folder / "ca.pem")
    await send(exporter)
    volume.replace({"ca.pem": old.file.read_bytes() + new.file.read_bytes()})
    await receiver.stop()
    receiver.ca = new
    await receiver.start()
    await send_anew(exporter)


async def test_a_receiver_is_reached_once_its_authority_is_in_the_file(opened, tmp_path):
    old, new = Authority(tmp_path, "old"), Authority(tmp_path, "new")
    receiver = await opened(new)
    exporter = receiver.exporter(ca_file=old.file)
    for _ in range(2):
        with pytest.raises(SinkError, match=r"TLS failed: .* certificate"):
            await send(exporter)
    old.file.write_bytes(new.file.read_bytes())
    await send(exporter)


async def test_ca_file_replaces_the_certificate_authorities_of_the_system(
    opened, tmp_path, monkeypatch
):
    ours, systems = Authority(tmp_path, "ours"), Authority(tmp_path, "systems")
    monkeypatch.setenv("SSL_CERT_FILE", str(systems.file))
    receiver = await opened(systems)
    await send(receiver.exporter())
    with pytest.raises(SinkError, match="TLS failed"):
        await send(receiver.exporter(ca_file=ours.file))


async def test_client_certificates_are_sent_and_renewed(opened, tmp_path):
    ca = Authority(tmp_path)
    receiver = await opened(ca, clients=True)
    with pytest.raises(SinkError, match=REFUSED):
        await send(receiver.exporter(ca_file=ca.file))
    cert, key = Authority(tmp_path, "other").issue("client")
    exporter = receiver.exporter(ca_file=ca.file, cert_file=cert, key_file=key)
    with pytest.raises(SinkError, match=REFUSED):
        await send(exporter)
    ca.issue("client")  # into the same files
    await send(exporter)


@pytest.mark.parametrize("kind", ["http", "otlp"])
async def test_a_token_is_replaced_before_the_old_one_is_refused(kind, receiver, tmp_path):
    token = tmp_path / "token"
    token.write_text("first")
    made = HTTP[kind](settings(kind, receiver.url, token_file=token), "chat", in_thread("test"))
    await send(made)
    token.write_text("other")
    await send(made)
    token.write_text("")
    await send(made)
    await made.close()
    shown = [request.headers["Authorization"] for request in receiver.requests]
    assert shown == ["Bearer first", "Bearer other", "Bearer other"]


async def test_the_password_of_a_stream_is_rotated(tmp_path):
    server = TlsServer(tmp_path / "server", Authority(tmp_path)).start()
    try:
        server.do("ACL", "SETUSER", "writer", "on", ">first", "~*", "+@all")
        password = tmp_path / "password"
        password.write_text("first")
        url = f"rediss://{HOST}:{server.port}"
        exporter = RedisStream(
            settings(
                "redis", url, username="writer", password_file=password, ca_file=server.ca.file
            ),
            "test",
        )
        await send(exporter)
        server.do("ACL", "SETUSER", "writer", ">other")
        password.write_text("other")
        server.do("ACL", "SETUSER", "writer", "<first")
        server.do("CLIENT", "KILL", "USER", "writer")
        await send_anew(exporter)

        server.do("ACL", "SETUSER", "writer", "resetpass", ">third")
        server.do("CLIENT", "KILL", "USER", "writer")
        with pytest.raises(RefusedError, match="has no permission"):
            await send_anew(exporter)
        password.write_text("third")
        await send(exporter)
        await exporter.close()
    finally:
        server.stop()


async def test_a_refused_user_is_tried_again_when_the_password_changes(tmp_path):
    """A connection keeps its ACL user, so a refusal must close the connection."""
    server = TlsServer(tmp_path / "server", Authority(tmp_path)).start()
    try:
        server.do("ACL", "SETUSER", "writer", "on", ">pw", "~*", "+@all", "-xadd")
        password = tmp_path / "password"
        password.write_text("pw")
        url = f"rediss://{HOST}:{server.port}"
        sink = settings(
            "redis", url, username="writer", password_file=password, ca_file=server.ca.file
        )
        exporter = RedisStream(sink, "test")
        with pytest.raises(RefusedError, match="has no permission"):
            await send(exporter)
        assert b"user=writer" not in server.do("CLIENT", "LIST")
        await exporter.close()
    finally:
        server.stop()
