"""Headers and Basic authentication of sinks, from the configuration file to the receiver."""

import base64
import json

import pytest
from aiohttp import web

from sidecar.audit.sinks.exporter import BadDataError
from sidecar.audit.sinks.opa import OpaPost
from sidecar.cli import named_files
from sidecar.gate.recording.sinks import in_thread
from sidecar.runtime.config import fingerprint, handover
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.read import read_sidecar
from tests.audit.sinks.conftest import receiver  # noqa: F401
from tests.audit.sinks.parts import invented
from tests.support import builders

MARK = "s3cretMARK"
BASIC = {"username": "1234", "passwordFile": "secret"}
TENANT = {"name": "X-Scope-OrgID", "value": "team a"}
SPLUNK = {"name": "Authorization", "valueFile": "secret"}


@pytest.fixture
def read(tmp_path):
    def read_sink(secret=MARK, *, files=True, **keys):
        (tmp_path / "trust.json").write_bytes(builders.trust_bytes())
        (tmp_path / "secret").write_bytes(secret.encode())
        spec = {
            "service": "model", "region": "here", "trust": {"file": "trust.json"},
            "state": {"dir": "s"}, "listen": {"inbound": "127.0.0.1:17001"},
            "sync": {"peers": [{"id": "p1", "url": "redis://p1"}], "quorum": 1},
            "audit": {"sinks": [{"name": "a", "kind": "http", "url": "http://a/logs", **keys}]},
        }  # fmt: skip
        frame = {"apiVersion": "epochgate.io/v1alpha1", "kind": "SidecarConfig", "spec": spec}
        (tmp_path / "sidecar.yaml").write_text(json.dumps(frame))
        return read_sidecar(tmp_path / "sidecar.yaml", {}, files=files)

    return read_sink


@pytest.fixture
async def send(read, receiver):  # noqa: F811
    """Sends a batch with these keys, and returns the headers that arrived."""

    async def send_batch(*secret, **keys):
        [sink] = read(*secret, url=receiver.url, **keys).config.audit.sinks
        exporter = OpaPost(sink, "model", in_thread("test"))
        try:
            await exporter.send("log", invented(1))
        finally:
            await exporter.close()
        return receiver.requests[-1].headers

    return send_batch


def basic(password):
    return "Basic " + base64.b64encode(f"1234:{password}".encode()).decode()


@pytest.mark.parametrize("saved", ["{}", "{}\n", "\ufeff{}\r\n\r\n"])
async def test_passwords_and_values_arrive_however_their_file_was_saved(send, saved):
    headers = await send(saved.format("pä:ss"), headers=[TENANT], **BASIC)
    assert (headers["Authorization"], headers["X-Scope-OrgID"]) == (basic("pä:ss"), "team a")
    headers = await send(saved.format("Splunk abc "), headers=[SPLUNK])
    assert headers.getall("Authorization") == ["Splunk abc"]


async def test_a_refused_password_is_tried_without_the_spaces_around_it(send, receiver):  # noqa: F811
    receiver.answers = [web.Response(status=401)]
    await send("abc \n", **BASIC)
    sent = [request.headers["Authorization"] for request in receiver.requests]
    assert sent == [basic("abc "), basic("abc")]


@pytest.mark.parametrize("kind", ["http", "otlp", "otlp-traces", "log-store"])
def test_no_setting_and_no_message_to_a_worker_contains_a_secret(read, kind):
    keys = {"kind": kind, "headers": [TENANT, {"name": "X-Key", "valueFile": "secret"}], **BASIC}
    loaded = read(**keys)
    packed = handover.pack(loaded.config)
    assert handover.unpack(packed) == loaded.config
    assert MARK not in f"{loaded}{packed}{fingerprint.recorded(loaded.origins)}"
    digest = fingerprint.digest(loaded.origins)
    assert fingerprint.digest(read("another", **keys).origins) == digest
    assert fingerprint.digest(read(**keys | {"headers": [TENANT]}).origins) != digest


def test_a_sink_without_headers_has_no_setting_for_them_in_the_digest(read):
    paths = [one.path for one in read().origins if one.path.startswith("spec.audit.sinks")]
    assert paths == [f"spec.audit.sinks[0].{key}" for key in ("name", "kind", "url")]


async def test_secrets_that_a_receiver_repeats_are_not_logged(send, receiver):  # noqa: F811
    receiver.answers = [web.Response(status=400, text=f"bad {MARK} in {basic(MARK)[6:]}")]
    with pytest.raises(BadDataError) as raised:
        await send(**BASIC)
    assert raised.value.answer.replace("*", "") == "bad  in "


@pytest.mark.parametrize(
    ("keys", "words"),
    [
        ({"username": "a"}, "both username and passwordFile"),
        ({"passwordFile": "secret"}, "both username and passwordFile"),
        (BASIC | {"username": f"a:{MARK}"}, "colon"),
        (BASIC | {"tokenFile": "secret"}, "both set the header Authorization"),
        ({"tokenFile": "secret", "headers": [SPLUNK]}, "both set the header Authorization"),
        ({"headers": [TENANT, TENANT | {"name": "x-scope-orgid"}]}, "twice"),
        ({"headers": [{"name": "A"}]}, "either value or valueFile"),
        ({"headers": [TENANT | {"valueFile": "secret"}]}, "either value or valueFile"),
        ({"headers": [TENANT | {"name": f"Authorization: {MARK}"}]}, "name of an HTTP header"),
        ({"headers": [TENANT | {"value": f"a\r\nB: {MARK}"}]}, "printable"),
        ({"headers": [TENANT | {"name": "Content-Length"}]}, "reserved"),
        ({"headers": [{"name": "DD-API-KEY", "value": MARK}]}, "use valueFile"),
        ({"headers": {"Authorization": MARK}}, "must be a list .* such as"),
        ({"headers": [SPLUNK | {"valueFile": "absent"}]}, "cannot be read"),
        ({"headers": [SPLUNK], "secret": f"{MARK}\r\nB: c"}, "has several lines"),
        ({"headers": [TENANT], "kind": "redis", "url": "redis://a"}, "no effect"),
    ],
)
def test_a_wrong_header_or_login_is_refused_without_repeating_a_secret(read, keys, words):
    with pytest.raises(ConfigError, match=words) as raised:
        read(**keys)
    assert MARK not in str(raised.value)


def test_config_check_looks_at_the_file_of_a_header(read):
    found = named_files.inspect(read("", files=False, headers=[SPLUNK]))
    assert "must contain only the value" in str(found.errors)
