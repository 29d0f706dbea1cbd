"""The files of `epochgate init`; tests/campaigns/walkthroughs runs the commands that it prints."""

import re
import subprocess

import pytest
import yaml
from click.testing import CliRunner

from sidecar.cli.cluster.release import Release
from sidecar.cli.main import epochgate
from sidecar.cli.options import option_values
from sidecar.cli.output import questions
from sidecar.core.objects.trust import Role
from sidecar.deployment.scaffold import accounts, keys
from sidecar.deployment.scaffold.policies import READY_MADE
from sidecar.runtime.config import read
from sidecar.runtime.host import bundled_files
from tests.support.valkey import free_port


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sidecar.deployment.local_fleet.processes.bind_error", lambda _: None)
    return lambda line, **more: CliRunner().invoke(epochgate, line, **more)


@pytest.mark.parametrize("policy", READY_MADE)
def test_each_policy_passes_its_cases_and_permits_the_printed_request(run, tmp_path, policy):
    assert run(f"init . --policy {policy} --port {(port := free_port())}").exit_code == 0
    assert f'"127.0.0.1:{port}"' in (tmp_path / "routes.yaml").read_text()
    assert run("policy test cases.yaml").exit_code == 0
    made = READY_MADE[policy]
    request = ["--path", made.path, "--method", "POST" if made.curl_options else "GET"]
    explain = ["policy", "explain", "policy.yaml", "--routes", "routes.yaml", "-o", "json"]
    assert '"decision": "permit"' in run([*explain, *request, *made.curl_options[:4]]).stdout


def test_the_configurations_are_valid_and_repeat_no_default(run, tmp_path):
    run("init . --peer a:1,b:1,c:1,d:1")
    assert read.read_sidecar(tmp_path / "sidecar.yaml", {}).config.sync.quorum == 3
    spec = yaml.safe_load((tmp_path / "sidecar.yaml").read_text())["spec"]
    assert (list(spec["sync"]), list(spec["listen"])) == (["peers"], ["inbound"])
    for name in ("sidecar", "authority", "authority-2"):
        assert run(f"config check --offline {name}.yaml --strict").exit_code == 0


def test_the_console_reads_as_viewer_and_finds_the_log_of_the_sidecar(run, tmp_path):
    run("init . --listen 18001")
    sidecar = read.read_sidecar(tmp_path / "sidecar.yaml", {}).config
    console = read.read_console(tmp_path / "console.yaml", {}).config
    assert [peer.port for peer in console.peers] == [peer.port for peer in sidecar.sync.peers]
    assert {peer.password_file.name for peer in console.peers} == {"viewer"}
    assert console.logs == (sidecar.audit.dir,)
    assert console.authorities == ("http://127.0.0.1:18013", "http://127.0.0.1:18017")
    assert console.public.port == 18020


def test_the_console_gets_the_log_of_each_service(run, tmp_path):
    run("init . --service chat --service embed")
    sidecars = [read.read_sidecar(file, {}).config for file in tmp_path.glob("sidecar*.yaml")]
    logs = read.read_console(tmp_path / "console.yaml", {}).config.logs
    assert (len(logs), set(logs)) == (2, {one.audit.dir for one in sidecars})


@pytest.mark.parametrize("platform", ["local", "systemd", "compose", "kubernetes", "helm"])
def test_no_secret_is_printed_or_gets_into_git(run, tmp_path, platform):
    printed = run(f"init . --for {platform}").output
    add = "git init -q && git add -A && git diff --cached"
    public = printed + subprocess.check_output(add, shell=True, text=True)
    assert "trust.json" in public
    assert '"seed"' not in public
    for name in (accounts.password_file("writer"), keys.key_file(Role.ROOT, 1)):
        assert (tmp_path / name).read_text().strip() not in public
        assert (tmp_path / name).stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("platform", ["systemd", "compose"])
def test_each_sidecar_gets_only_the_password_of_its_service(run, tmp_path, platform):
    run(f"init . --for {platform} --service chat,embed")
    text = (
        tmp_path / {"systemd": "systemd/install.sh", "compose": "compose.yaml"}[platform]
    ).read_text()
    found = re.findall(r"[ .]/?passwords/((?!writer|digest)[a-z/.]+)", text)
    assert found == ["services/chat.password", "services/embed.password"]
    assert "reader" not in (tmp_path / accounts.ACL_FILE).read_text()
    assert "operator" not in (tmp_path / accounts.SCRIPT_FILE).read_text()


def test_a_terminal_is_asked_until_each_answer_is_valid(run, tmp_path, monkeypatch):
    monkeypatch.setattr(questions, "can_ask", lambda: True)
    result = run(
        "init .", input="My Fleet\nmine\n6379 6380 6381\nchat, embed\nOllama\n\nx\nPrune\n"
    )
    assert "try 'my-fleet'" in result.output
    config = read.read_sidecar(tmp_path / "sidecar-embed.yaml", {}).config
    assert [peer.port for peer in config.sync.peers] == [6379, 6380, 6381]
    assert config.sync.peers[0].username == "mine/embed"
    assert "127.0.0.1:11434" in result.stdout
    assert "'x' is none of close, prune" in result.output
    assert config.audit.when_full == "prune"


@pytest.mark.parametrize(
    ("options", "says"),
    [
        ("--domain Prod", "--domain"),
        ("--peer a:1 --peer redis://a:1", "listed twice"),
        ("--peer redis://u:secret@a:1", "--peer"),
        ("--service chat:8000", "--port"),
        ("--service a_b --for kubernetes", "in Kubernetes"),
        ("--service chat_ --for helm", "must end with a letter or digit"),
        ("--listen 7990", "the service's port"),
        ("--image 'a b'", "--image"),
    ],
)
def test_a_mistake_is_explained_and_nothing_is_written(run, tmp_path, options, says):
    result = run(f"init new {options}")
    assert says in result.stderr
    assert "secret" not in result.stderr
    assert not list(tmp_path.iterdir())


def test_existing_files_are_never_replaced(run, tmp_path):
    run("init .")
    before = (tmp_path / "trust.json").read_bytes()
    assert "is not empty" in run("init .").stderr
    assert (tmp_path / "trust.json").read_bytes() == before


def test_a_failed_write_leaves_an_empty_folder(run, tmp_path, monkeypatch):
    monkeypatch.setattr(accounts, "SCRIPT_FILE", "trust.json/below-a-file")
    assert run("init .").exit_code
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("text", ["80", ":80", "LOCALHOST:80", "http://127.0.0.1:80/v1/"])
def test_an_address_is_read_as_people_type_it(text):
    assert str(option_values.address(text)) == "127.0.0.1:80"


@pytest.mark.parametrize("peers", ["", "--peer a:1,b:1,c:1"])
def test_each_pod_in_kubernetes_gets_the_files_that_it_names(run, tmp_path, peers):
    run(f"init . --domain prod --for kubernetes --service chat,embed --image r/e:1 {peers}")
    top = yaml.safe_load((tmp_path / "kustomization.yaml").read_text())
    generated = {
        (kind, entry["name"]): {
            file.partition("=")[0].rpartition("/")[2]: (tmp_path / file.split("=")[-1]).read_text()
            for file in entry["files"]
        }
        for kind in ("configMap", "secret")
        for entry in top[f"{kind}Generator"]
    }
    texts = [(tmp_path / name).read_text() for name in top["resources"]]
    objects = [one for text in texts for one in yaml.safe_load_all(text)]
    assert len({(one["kind"], one["metadata"]["name"]) for one in objects}) == len(objects)
    used = {
        (kind, source.get("name") or source["secretName"])
        for one in objects
        if one["kind"] in ("Deployment", "StatefulSet")
        for volume in one["spec"]["template"]["spec"]["volumes"]
        for kind in ("configMap", "secret")
        for part in volume.get("projected", {}).get("sources", [volume])
        if (source := part.get(kind)) and source.get("secretName") != "epochgate-parent"
    }
    assert used - {("secret", "epochgate-redis-reader")} == set(generated)
    master = (tmp_path / "passwords/master").read_text()
    assert [name for name, files in generated.items() if master in files.values()] == []
    (embed,) = (
        one for one in objects if (one["kind"], one["metadata"]["name"]) == ("Deployment", "embed")
    )
    (own,) = (
        v["secret"] for v in embed["spec"]["template"]["spec"]["volumes"] if v["name"] == "redis"
    )
    assert own["items"] == [{"key": "embed.password", "path": "password"}]
    assert "embed.password" in generated["secret", own["secretName"]]
    assert (
        "username: prod/embed" in generated["configMap", "epochgate-sidecar-embed"]["sidecar.yaml"]
    )
    assert "image: epochgate" not in "".join(texts)
    assert "render.sh example" not in "".join(texts)
    first, second = (generated["secret", f"epochgate-authority-{n}"] for n in (1, 2))
    assert first["beat.json"] != second["beat.json"]
    assert "service: embed" in generated["configMap", "epochgate-sidecar-embed"]["sidecar.yaml"]
    assert peers or "user prod-writer" in generated["configMap", "epochgate-peer"]["users.acl"]
    for name in ("sidecar.yaml", "kubernetes/config/authority.yaml"):
        assert run(f"config check --offline {name} --trust trust.json").exit_code == 0


@pytest.mark.parametrize(
    ("image", "expected"),
    [
        ("registry:5000/gate:1.0", {"repository": "registry:5000/gate", "tag": "1.0"}),
        ("registry:5000/gate", {"repository": "registry:5000/gate", "tag": "latest"}),
        (f"gate:1@sha256:{'0' * 64}", {"repository": "gate", "digest": f"sha256:{'0' * 64}"}),
    ],
)
def test_the_values_of_the_chart_have_the_parts_of_the_image(run, tmp_path, image, expected):
    assert run(f"init . --for helm --namespace Models,agents --image {image}").exit_code == 0
    values = yaml.safe_load((tmp_path / "values.yaml").read_text())
    assert (values["image"], values["namespaces"]) == (expected, ["models", "agents"])


def test_helm_checks_the_values_for_a_version_that_the_chart_accepts(run, tmp_path, monkeypatch):
    assert run("init . --for helm --service 7b_chat.v2").exit_code == 0
    arguments = []
    monkeypatch.setattr("sidecar.cli.kubectl.run", lambda *given, **_: arguments.extend(given))
    Release.read(tmp_path).check_values()
    chart = yaml.safe_load(bundled_files.path("deploy/helm/Chart.yaml").read_text())
    oldest = chart["kubeVersion"].removeprefix(">=").removesuffix("-0")
    assert arguments[:2] == ["template", f"--kube-version={oldest}"]


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ("--for helm --namespace kube-system", "must start without a sidecar"),
        ("--for helm --namespace epochgate-system", "must start without a sidecar"),
        ("--for helm --namespace a.b", "letters, digits and inner hyphens"),
        ("--namespace models", "needs --for helm"),
    ],
)
def test_a_namespace_that_cannot_be_gated_is_refused(run, tmp_path, options, problem):
    assert problem in run(f"init . {options}").output
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("options", "others"),
    [("triton", [8002]), ("triton --port 8001", [8002]), ("vllm --port 9000", None)],
)
def test_the_values_open_the_port_for_metrics_but_none_that_may_be_ungated(
    run, tmp_path, options, others
):
    printed = run(f"init . --for helm --service a,b --policy {options}").stdout
    services = Release.read(tmp_path).values["services"]
    assert [service.get("otherPorts") for service in services.values()] == [others, others]
    assert ("use port 8001 too" in printed) == (options == "triton")


@pytest.fixture
def units(run, tmp_path):
    """The text of each unit that `init` writes."""
    run("init . --for systemd --domain prod --service chat")
    return {file.name: file.read_text() for file in tmp_path.glob("systemd/*.service")}


def earlier_units(units):
    return {name: set(re.findall(r"epochgate-prod-\S+\.service", units[name])) for name in units}


def test_units_survive_a_killed_worker(units):
    assert {"\nOOMPolicy=continue\n" in text for text in units.values()} == {True}


def test_sidecars_stop_before_authorities_and_these_before_peers(units):
    after = earlier_units(units)
    peers, authorities = ({name for name in after if kind in name} for kind in ("peer", "auth"))
    assert after == {
        **{name: set() for name in peers},
        **dict.fromkeys(authorities, peers),
        "epochgate-prod-sidecar-chat.service": peers | authorities,
    }


def test_the_command_that_stops_a_fleet_names_its_units_in_order(units, tmp_path):
    after = earlier_units(units)
    stopped = re.search("systemctl stop (.*)", (tmp_path / "README.md").read_text())[1].split()
    assert set(stopped) == after.keys()
    assert all(after[name].isdisjoint(stopped[:index]) for index, name in enumerate(stopped))


def test_init_names_the_service_without_which_units_do_not_wait_for_the_clock(run, tmp_path):
    assert "systemd-time-wait-sync" in run("init . --for systemd").stdout
    units = tmp_path.glob("systemd/*-sidecar*.service")
    assert {bool(re.search("After=.*time-sync.target", one.read_text())) for one in units} == {True}


def test_the_end_of_a_lease_is_explained_and_passes_the_cases_of_earlier_versions(run, tmp_path):
    run("init . --policy tgi")
    cases = tmp_path / "cases.yaml"
    assert "EG102, clause: lease-lasts" in cases.read_text()
    cases.write_text(cases.read_text().replace("EG102, clause", "EG204, clause"))
    assert run("policy test cases.yaml").exit_code == 0
    (policy := tmp_path / "policy.yaml").write_text(policy.read_text().replace("250ms", "1h"))
    explained = run(
        "policy explain policy.yaml --routes routes.yaml --method POST --path /generate"
    )
    assert "EG102 lease-expired" in explained.stdout, explained.output
