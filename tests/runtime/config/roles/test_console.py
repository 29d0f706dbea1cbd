"""The configuration of a console never exposes it to other machines without TLS and sign-in."""

import json

import jsonschema
import pytest
import yaml
from click.testing import CliRunner

from sidecar.cli.main import epochgate
from sidecar.runtime.config.json_schema import schema
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.read import read_console
from sidecar.runtime.config.roles.console import CONSOLE
from tests.runtime.config import builders
from tests.support import builders as objects

EVERYWHERE = "listen: {public: '0.0.0.0:17020'}"
TLS = "tls: {certFile: cert.pem, keyFile: key.pem}"
TOKEN = "auth: {tokenFile: token}"
PROXY = "auth: {header: X-Forwarded-User, proxies: [10.1.0.0/16, '::1']}"


def write(folder, *lines):
    return builders.write(folder, builders.CONSOLE + "".join(f"  {line}\n" for line in lines))


def test_the_default_is_loopback_and_lists_are_read_from_file_and_variables(tmp_path):
    config = read_console(write(tmp_path), {"EPOCHGATE_HIDE": "[Headers]"}).config
    assert (str(config.public), config.hide) == ("127.0.0.1:17020", ("headers",))
    assert (config.logs, config.state_dir) == ((tmp_path / "copies",), None)


@pytest.mark.parametrize(
    "lines",
    [
        [EVERYWHERE, TLS, TOKEN],
        [EVERYWHERE, TLS, PROXY],
        ["listen: {public: '[::1]:1'}"],
        ["listen: {public: 'localhost:1', hosts: [console.example]}", PROXY],
        ["demo: {url: 'http://127.0.0.1:1'}"],
    ],
)
def test_reader_and_schema_accept(tmp_path, lines):
    file = write(tmp_path, *lines)
    assert read_console(file, {}).warnings == ()
    jsonschema.validate(yaml.safe_load(file.read_text()), schema(CONSOLE))


@pytest.mark.parametrize(
    ("lines", "says"),
    [
        ([EVERYWHERE, TOKEN], "requires TLS"),
        ([EVERYWHERE, PROXY], "requires TLS"),
        ([EVERYWHERE, TLS], "visitors sign in"),
        (["listen: {public: '[::]:1'}", TLS], "visitors sign in"),
        (["listen: {public: 'localhost.example:1'}", TOKEN], "requires TLS"),
        (["tls: {certFile: a}"], "tls.keyFile: is required"),
        ([EVERYWHERE, TLS, "auth: {header: X-User}"], "auth.proxies: is required"),
        (["auth: {proxies: [10.0.0.1]}"], "auth.header: is required"),
        (["auth: {header: X-User, proxies: [0.0.0.0/0]}"], "all addresses"),
        (["auth: {header: X-User, proxies: [10.0.0.1, proxy.example]}"], "must be an IP address"),
        (["auth: {header: X-Forwarded-For, proxies: [10.0.0.1]}"], "who have signed in"),
        (["listen: {hosts: ['https://a.example']}"], "without scheme"),
        (["listen: {hosts: a.example}"], "must be a list"),
        (["demo: {url: 'http://demo.example'}"], "loopback"),
    ],
)
def test_a_mistake_is_explained(tmp_path, lines, says):
    with pytest.raises(ConfigError) as caught:
        read_console(write(tmp_path, *lines), {})
    (problem,) = caught.value.problems
    assert says in str(problem)


def test_a_misspelt_word_does_not_leave_something_visible(tmp_path):
    with pytest.raises(ConfigError, match="paths, headers, reasons"):
        read_console(write(tmp_path), {"EPOCHGATE_HIDE": "[path]"})


def test_config_check_and_show_know_the_kind(tmp_path):
    def run(*words):
        return CliRunner().invoke(epochgate, ["config", *words, str(file)])

    file = write(tmp_path, TOKEN)
    (tmp_path / "trust.json").write_bytes(objects.trust_bytes())
    (tmp_path / "token").write_text("too-short\n")
    warned = run("check", "--offline")
    assert warned.exit_code == 0
    assert "at least 16 characters" in warned.stderr
    assert "copies is no folder" in warned.stderr
    (tmp_path / "token").write_text("a-token-that-is-long-enough\n")
    (tmp_path / "copies").mkdir()
    assert run("check", "--offline", "--strict").exit_code == 0
    shown = {row["path"]: row["value"] for row in json.loads(run("show", "-o", "json").stdout)}
    assert shown["spec.hide"] == "[paths, reasons]"
    file.write_text(builders.CONSOLE.replace("- {id: r3", "# {id: r3"))
    assert "must have 3 entries" in str(run("check", "--offline", "--strict").exception)
