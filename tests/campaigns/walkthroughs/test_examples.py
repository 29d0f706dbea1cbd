"""Each `epochgate` command in the README, the docs and `--help` runs as it is written there.

Upper-case words stand for values that readers fill in. Everything else is taken literally, ports
and system folders included: each test has a network and mounts of its own.
"""

import contextlib
import re
import shutil
import textwrap

import click
import pytest

from sidecar.cli.main import COMMANDS, epochgate
from tests.campaigns.walkthroughs.example_fleet import ExampleFleet
from tests.campaigns.walkthroughs.terminal import split_commands
from tests.support.paths import ROOT

PAGES = [ROOT / "README.md", ROOT / "policies/README.md", *sorted((ROOT / "docs").glob("*.md"))]
FIRST_STEPS = ("README.md", "docs/getting-started.md")
# The `console` blocks of rollouts.md run in tests/system/policies/test_walkthrough.py, with their
# output.
RUN_ELSEWHERE = {
    "docs/admission.md": "it needs a cluster; tests/campaigns/kubernetes/admission runs it",
    "docs/cli.md": "it is made from the help texts",
    "docs/helm.md": "it needs a cluster; tests/campaigns/kubernetes/chart runs it",
    "docs/injection.md": "it needs a cluster; tests/campaigns/kubernetes/injection runs it",
    "docs/kubernetes.md": "it needs a cluster; tests/campaigns/kubernetes/end_to_end runs it",
    "docs/keys.md": "test_key_rotation.py runs it under load",
    "docs/trial.md": "test_trial.py runs it with nginx",
}
# Commands that keep running -> what they print when they work.
KEEP_RUNNING = {
    r"epochgate up\b": "The gate is open",
    r"(kubectl .*)?epochgate bench": "warming up",  # test_bench.py lets a shorter run finish
    r"epochgate run ": "status_listening",
    r"epochgate demo --(keep|stay)": "Ctrl-C",
    r"epochgate status .*--watch": "VALUE",
    r"epochgate audit tail": "permit|deny|lifecycle",
}
# These take long and do not depend on the folder, so one run stands for all pages.
SLOW = re.compile(r"epochgate (demo|conformance)\s*(#.*)?")
CHANGES_FLEET = re.compile(r"epochgate (halt |clear|run|up|trust|intercept|epoch (iss|ren|roll))")
# The example fleet has no incident that these commands could end. The drills run them in one.
NOT_NEEDED = re.compile(r"no sidecar is quarantined|all epochs before \d+ have the same settings")
# There is no cluster here, so these get only as far as their files or kubectl. `make kubernetes`
# runs them to their end.
NEEDS_CLUSTER = re.compile(r"epochgate (cluster |inject|check .*--(cluster|manifests)|.*\.svc:)")
# The peers of the example fleet have no accounts. tests/cli/peers runs these commands with some.
NEEDS_ACCOUNTS = "the peers have no `username`"
# The example fleet has one region. test_two_regions.py runs these commands with two.
REGION_FILE = re.compile(r"\b(all|east)\.yaml")
WRONG_USAGE = re.compile(r"No such (option|command)|unexpected|Missing|internal error")
IS_COMMAND = re.compile(r"(^|\s)epochgate\s")


def page_commands(page):
    text = page.read_text()
    blocks = re.findall(r"^ *```sh\n(.*?)^ *```", text, re.MULTILINE | re.DOTALL)
    prose = re.sub(r"```.*?```", "", text, flags=re.DOTALL)
    blocks += re.findall(r"^    epochgate .*", prose, re.MULTILINE)
    return [command for block in blocks for command in split_commands(textwrap.dedent(block))]


def help_examples(command, name):
    """Yield the commands of each help text, as a terminal of 80 columns shows them."""
    context = click.Context(
        command, info_name=name, terminal_width=80, **epochgate.context_settings
    )
    shown = re.split(r"^ *Examples?:\n", command.get_help(context), flags=re.MULTILINE)
    yield [one for text in shown[1:] for one in split_commands(text)]
    if isinstance(command, click.Group) and command is not epochgate:
        for word in command.list_commands(context):
            yield from help_examples(command.get_command(context, word), word)


TEXTS = {
    **{
        name: [[one for one in page_commands(page) if IS_COMMAND.search(one)]]
        for page in PAGES
        if (name := str(page.relative_to(ROOT))) not in (*RUN_ELSEWHERE, *FIRST_STEPS)
    },
    "--help": list(help_examples(epochgate, "epochgate")),
    **{
        f"{name} --help": list(help_examples(epochgate.get_command(None, name), name))
        for name in COMMANDS
    },
}


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with contextlib.closing(ExampleFleet(tmp_path_factory.mktemp("shared"))) as fleet:
        yield fleet.start()


@pytest.fixture
def own(tmp_path):
    with contextlib.closing(ExampleFleet(tmp_path)) as fleet:
        yield fleet.start()


def attempt(fleet, command):
    command = REGION_FILE.sub("authority.yaml", command)
    if SLOW.fullmatch(command):
        return 0, ""
    command = fleet.prepare(command)
    for start, pattern in KEEP_RUNNING.items():
        if re.match(start, command):
            pid, output = fleet.terminal.start(fleet.outside(command), pattern)
            fleet.terminal.end(pid)
            return 0, output
    status, output = fleet.terminal.attempt(command)
    if NEEDS_CLUSTER.search(command):
        return status if WRONG_USAGE.search(output) else 0, output
    differs = status == 83 and re.search("policy diff|audit compare", command)
    found_nothing = (status, output) == (1, "") and "audit query" in command  # as grep
    is_not_needed = status == 65 and NOT_NEEDED.search(output)
    if command.startswith("epochgate peers accounts") and NEEDS_ACCOUNTS in output:
        return 0, output
    return 0 if differs or found_nothing or is_not_needed else status, output


@pytest.mark.parametrize("source", [name for name, texts in TEXTS.items() if any(texts)])
def test_the_examples_work(source, request):
    everything = "\n".join(command for commands in TEXTS[source] for command in commands)
    if "intercept" in everything and not shutil.which("nft", path="/usr/sbin:/usr/bin"):
        pytest.skip("needs nft")
    fleet = request.getfixturevalue("own" if CHANGES_FLEET.search(everything) else "shared")
    failed = []
    for commands in dict.fromkeys(map(tuple, TEXTS[source])):
        fleet.remove_new_files()
        for command in commands:
            status, output = attempt(fleet, command)
            failed += [f"status {status}: {command}\n{output[-1500:]}"] * bool(status)
    assert not failed, "\n".join(failed)


def test_commands_within_sentences_work_or_only_lack_their_arguments(own):
    mentions = {
        mention
        for page in PAGES
        for mention in re.findall(r"`(epochgate [^`\n]+)`", page.read_text())
        # `up` alone needs an earlier start, as in its help.
        if page.name != "cli.md" and mention != "epochgate up"
    }
    failed = []
    for command in sorted(mentions):
        own.remove_new_files()
        status, output = attempt(own, command)
        is_fragment = status in (2, 64) and not re.search(
            "No such|Invalid value|unexpected", output
        )
        if status and not is_fragment:
            failed.append(f"status {status}: {command}\n{output[-1500:]}")
    assert len(mentions) > 40
    assert not failed, "\n".join(failed)


@pytest.mark.parametrize("page", FIRST_STEPS)
def test_the_first_steps_work_in_an_empty_folder(page, isolated):
    """tests/campaigns/walkthroughs also installs the package, so that step is left out here."""
    isolated.serve_chat(8000)
    statuses = []
    for command in page_commands(ROOT / page):
        if command.startswith("epochgate up"):
            isolated.start(command, "The gate is open")
        elif command.startswith("epochgate bench"):
            isolated.start(command, "warming up")
        elif not command.startswith(("python3 -m venv", "pip install")):
            statuses += re.findall(r"^HTTP/1.1 (\d+)", isolated.run(command), re.MULTILINE)
    assert statuses == ["200", "503"]
