"""`epochgate examples`. tests/campaigns/walkthroughs/test_wheel.py runs it without a clone."""

import pytest
import yaml
from click.testing import CliRunner

from sidecar.cli.examples import examples
from sidecar.runtime.host import bundled_files
from tests.support.paths import ROOT


def run(*arguments):
    return CliRunner().invoke(examples, [str(word) for word in arguments], catch_exceptions=False)


def test_a_folder_is_listed_and_a_file_is_printed():
    rows = [line.split(maxsplit=1) for line in run("./policies/").stdout.splitlines()]
    assert [
        "policies/openai.yaml",
        "Any service with an OpenAI-compatible API, such as vLLM",
    ] in rows
    assert (
        run("docs/operate/halts.md").stdout_bytes == (ROOT / "docs/operate/halts.md").read_bytes()
    )


@pytest.mark.parametrize(
    ("name", "advice"),
    [("polices", "mean policies?"), ("vllm", "policies/vllm.yaml"), ("../LICENSE", "see: epoch")],
)
def test_an_unknown_name_gets_advice(name, advice):
    done = run(name)
    assert done.exit_code == 64
    assert advice in done.stderr


def test_an_edited_file_is_replaced_only_with_force(tmp_path):
    run("policies", "--out", tmp_path)
    assert ": 0 written" in run("policies", "--out", tmp_path).stdout
    edited = tmp_path / "policies/vllm.yaml"
    edited.write_text("mine")
    assert str(edited) in run("--out", tmp_path).stderr
    assert (edited.read_text(), (tmp_path / "docs").exists()) == ("mine", False)
    assert ": 1 written" in run("policies", "--out", tmp_path, "--force").stdout
    assert edited.read_text() == (ROOT / "policies/vllm.yaml").read_text()


@pytest.mark.parametrize("variant", [".", "fence", "transparent"])
def test_manifests_are_written_with_the_files_that_they_name(tmp_path, variant):
    run("deploy/kubernetes", "--out", tmp_path)
    folder = tmp_path / "deploy/kubernetes" / variant
    for generated in yaml.safe_load((folder / "kustomization.yaml").read_text())[
        "configMapGenerator"
    ]:
        assert [name for name in generated["files"] if not (folder / name).is_file()] == []


def test_compose_is_written_with_the_files_that_it_mounts(tmp_path):
    run("deploy/compose", "--out", tmp_path)
    folder = tmp_path / "deploy/compose"
    services = yaml.safe_load((folder / "compose.yaml").read_text())["services"].values()
    sources = [mount.split(":")[0] for service in services for mount in service["volumes"]]
    assert [name for name in sources if name[:2] == ".." and not (folder / name).exists()] == []


def test_keys_and_passwords_in_a_clone_are_no_examples(tmp_path, monkeypatch):
    clone, out = tmp_path / "clone", tmp_path / "out"
    for name in ("compose/files/.gitignore", "compose/files/writer", "a.key", ".epochgate/writer"):
        (clone / "deploy" / name).parent.mkdir(parents=True, exist_ok=True)
        (clone / "deploy" / name).touch()
    monkeypatch.setattr(bundled_files, "path", clone.joinpath)
    run("deploy", "--out", out)
    assert [path.name for path in out.rglob("*") if path.is_file()] == [".gitignore"]


def test_the_figures_are_written_with_the_full_results_and_their_plots(tmp_path):
    run("docs/reference/performance.md", "--out", tmp_path)
    written = {path.name for path in (tmp_path / "benchmarks").iterdir()}
    assert written == {"README.md", "RESULTS.md", "plots"}


@pytest.mark.campaign
def test_the_earlier_names_of_pages_still_work():
    assert run("./docs/halts.md").stdout_bytes == (ROOT / "docs/operate/halts.md").read_bytes()
    moved = yaml.safe_load((ROOT / "docs/moved.yaml").read_text())
    assert len(moved) > 70
    for old, new in moved.items():
        assert run(f"docs/{old}").stdout_bytes == (ROOT / "docs" / new).read_bytes()
