"""Name the holders of keys: in a first document, for new keys, and afterwards."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from sidecar.cli.main import epochgate
from sidecar.core.objects import trust
from sidecar.runtime.host import signer
from sidecar.terminal import BAD_DATA, USAGE

DRAFT = ("--trust", "t/trust.json", "--out", "draft.json")


def run(*arguments, status=0):
    result = CliRunner().invoke(epochgate, ["trust", *arguments])
    assert result.exit_code == status, result.output
    return result


def key(name):
    return signer.load(Path(f"t/keys/{name}.key")).key_id


def holders(file="draft.json"):
    keys = trust.parse_unverified(Path(file).read_bytes()).keys
    return {key_id: one.holder for key_id, one in keys.items() if one.holder}


@pytest.fixture
def _domain(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    run("init", "--domain", "x", "--out", "t", "--holder", "root-1, epoch-1.key= Zoe\u0308 =Q")


pytestmark = pytest.mark.usefixtures("_domain")
ZOE = "Zo\xeb =Q"


def test_the_first_document_names_holders_and_shows_them_as_signers():
    assert holders("t/trust.json") == {key("root-1"): ZOE, key("epoch-1"): ZOE}
    *table, last = run("show", "t/trust.json").stdout.splitlines()
    assert f"{ZOE} ({key('root-1')[:16]})" in last
    assert last.endswith("; 2 of 3 root keys, 2 needed")
    assert f"epoch   {ZOE} ({key('epoch-1')[:16]})" in table


@pytest.mark.parametrize(("values", "problem"), [
    (["Ada"], "write KEY=NAME"), (["root-9=Ada"], "one of root-1, root-2"),
    (["halt-1=A", "halt-1=B"], "named twice"), (["halt-1= "], "has 0 characters"),
    (["halt-1=" + "x" * 65], "has 65 characters"), (["halt-1=a\u202eb"], "U+202E"),
    (["halt-1=a\udcffb"], "U+DCFF"),
])  # fmt: skip
def test_init_creates_nothing_if_a_name_is_wrong(values, problem):
    options = [f"--holder={value}" for value in values]
    assert problem in run("init", "--domain", "x", "--out", "u", *options, status=USAGE).stderr
    assert not Path("u").exists()


def test_new_keys_get_their_holders_in_order():
    given = json.loads(run("new-key", "own.key", "-o", "json").stdout)["keyid"]
    new = ("rotate", "--role", "halt", "--new-key", "own.key", "--generate", "1", "--out-keys", "k")
    run(*new, "--holder", "Ada", *DRAFT, status=USAGE)
    assert f"Ada ({given[:16]})" in run(*new, "--holder", "Ada", "--holder", "Bo", *DRAFT).stdout
    generated = signer.load(Path("k/halt-v2-1.key")).key_id
    assert (holders()[given], holders()[generated]) == ("Ada", "Bo")


def test_a_key_keeps_its_holder_when_it_gets_another_role():
    run("add-key", "--role", "halt", "--new-key", "t/keys/root-1.key", "--not-after", "9d", *DRAFT)
    run("add-key", "--role", "halt", "--new-key", "t/keys/root-2.key", "--holder", "Bo", *DRAFT)
    assert (holders()[key("root-1")], holders()[key("root-2")]) == (ZOE, "Bo")


def test_who_signs_a_draft_sees_each_changed_name():
    run("set-holder", key("root-1")[:8].upper(), "t/keys/halt-1.key", "--name", "Bo", *DRAFT)
    run("set-holder", key("epoch-1"), "--remove", *DRAFT)
    shown = run("sign", "draft.json", "--previous", "t/trust.json", "--key", "t/keys/root-1.key")
    lines = {" ".join(line.split()) for line in shown.stdout.splitlines()}
    assert lines >= {
        f"key {key('root-1')[:16]} holder {ZOE} Bo neutral",
        f"key {key('halt-1')[:16]} holder - Bo neutral",
        f"key {key('epoch-1')[:16]} holder {ZOE} - neutral",
    }
    assert any(line.startswith(f"version 1 2 1 1 {ZOE} (") for line in lines)
    assert any(line.startswith("version 2 2 1 1 Bo (") for line in lines)


def test_a_holder_who_could_sign_alone_is_pointed_out():
    noted = run("set-holder", "t/keys/epoch-2.key", "--name", ZOE, *DRAFT).stderr
    assert f"{ZOE} holds 2 epoch keys and 2 must sign" in noted
    assert "root keys" not in noted


def test_set_holder_needs_a_known_key_and_one_action():
    run("set-holder", key("root-1"), *DRAFT, status=USAGE)
    run("set-holder", key("root-1"), "--name", "Bo", "--remove", *DRAFT, status=USAGE)
    run("set-holder", "0" * 16, "--name", "Bo", *DRAFT, status=BAD_DATA)
    assert not Path("draft.json").exists()
