"""The commands of the README, the manual and `--help` run as written, in a folder of `init`.

On a task page, these are all commands, and the files that the page tells readers to save. On other
pages, they are the commands of `epochgate`. Upper-case words stand for values that readers fill in.
Everything else is taken literally, ports included: each test has a network and mounts of its own.
tests/support/manual_commands.py names the tests for commands that need more than this fleet.
"""

import contextlib
import re
import shutil

import click
import pytest

from sidecar.cli.main import COMMANDS, epochgate
from tests.campaigns.walkthroughs.example_fleet import ExampleFleet
from tests.support import manual
from tests.support.manual_commands import NEEDS_MORE, WHOLE_PAGES
from tests.support.paths import ROOT
from tests.support.shell import split_commands

PAGES = [
    ROOT / "README.md",
    ROOT / "policies/README.md",
    *(page for page in manual.PAGES if page.parent.name != "commands"),  # made from the help texts
]
FIRST_STEPS = ("README.md", "docs/start/getting-started.md")
# Outside of task pages, the commands of these programs are left out.
NOT_HERE = re.compile(
    r"(sudo )?(pip|pipx|uv|python3 -m venv|make|helm|docker|systemctl|kubectl(?! exec))\b"
)
# Commands that keep running -> what they print when they work.
KEEP_RUNNING = {
    r"epochgate up\b": "The gate is open",
    r"epochgate bench": "warming up",  # test_bench.py lets a shorter run finish
    r"epochgate run ": "status_listening",
    r"epochgate status .*--watch": "VALUE",
    r"epochgate audit tail": "permit|deny|lifecycle",
}
# These take long and do not depend on the folder, so one run stands for all pages.
SLOW = re.compile(
    r"epochgate (demo( --(keep|stay|dir \S+))*|conformance( --transport \S+)?)\s*(#.*)?"
)
CHANGES_FLEET = re.compile(
    r"epochgate (halt |clear|run|up|trust|intercept|epoch (iss|ren|roll))|RECEIPT|printf %s |kill "
)
# The example fleet has no incident that these commands could end. The drills run them in one.
NOT_NEEDED = re.compile(r"no sidecar is quarantined|all epochs before \d+ have the same settings")
# There is no cluster here, so in help texts, sentences and the reference, these get only as far as
# their files or kubectl.
NEEDS_CLUSTER = re.compile(r"epochgate (cluster |inject|check .*--(cluster|manifests)|.*\.svc:)")
# The example fleet has one region. test_two_regions.py runs these commands with two.
REGION_FILE = re.compile(r"\b(all|east)\.yaml")
WRONG_USAGE = re.compile(r"No such (option|command)|unexpected|Missing|internal error")
FOUND_NONE = re.compile(r"(context: .*\n)?searched .* found none:\n(  .*\n)+(cannot tell .*\n)?")
IS_COMMAND = re.compile(r"(^|\s)epochgate\s")


def page_commands(page):
    steps = manual.steps(page)
    if page in manual.TASK_PAGES:
        return [step for step in steps if not NEEDS_MORE.search(step)]
    return [
        step
        for step in steps
        if (IS_COMMAND.search(step) and not NOT_HERE.match(step)) or step.startswith("printf")
    ]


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
        name: [page_commands(page)]
        for page in PAGES
        if (name := manual.name(page)) not in (*WHOLE_PAGES, *FIRST_STEPS)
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


def attempt(fleet, command, *, is_step_of_task=False):
    if command.startswith("printf %s "):  # a file, whose words are no placeholders
        return fleet.terminal.attempt(command)
    command = REGION_FILE.sub("authority.yaml", command)
    if SLOW.fullmatch(command):
        return 0, ""
    command = fleet.prepare(command)
    if re.fullmatch(r"epochgate run .* &", command):  # later commands of the page need it
        fleet.run_in_background(command)
        return 0, ""
    for start, pattern in KEEP_RUNNING.items():
        if re.match(start, command):
            pid, output = fleet.terminal.start(fleet.outside(command), pattern)
            fleet.terminal.end(pid)
            return 0, output
    status, output = fleet.terminal.attempt(command)
    if NEEDS_CLUSTER.search(command) and not is_step_of_task:
        return status if WRONG_USAGE.search(output) else 0, output
    differs = status == 83 and re.search("policy diff|audit compare|epoch plan", command)
    says_none = FOUND_NONE.fullmatch(output)
    found_nothing = status == 1 and says_none and "audit query" in command  # as grep
    is_not_needed = status == 65 and NOT_NEEDED.search(output)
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
            status, output = attempt(
                fleet, command, is_step_of_task=ROOT / source in manual.TASK_PAGES
            )
            failed += [f"status {status}: {command}\n{output[-1500:]}"] * bool(status)
    assert not failed, "\n".join(failed)


def mentioned_in(pages):
    return {
        mention
        for page in pages
        for mention in re.findall(r"`(epochgate [^`\n]+)`", page.read_text())
        if mention != "epochgate up"  # this needs an earlier start, as in its help
    }


@pytest.mark.parametrize("pages", ["tasks", "others"])
def test_commands_within_sentences_work_or_only_lack_their_arguments(own, pages):
    in_tasks = mentioned_in(manual.TASK_PAGES)
    mentions = in_tasks if pages == "tasks" else mentioned_in(PAGES) - in_tasks
    failed = []
    for command in sorted(mentions):
        own.remove_new_files()
        status, output = attempt(own, command)
        is_fragment = status in (2, 64) and not re.search(
            "No such|Invalid value|unexpected", output
        )
        if status and not is_fragment:
            failed.append(f"status {status}: {command}\n{output[-1500:]}")
    assert mentions
    assert not failed, "\n".join(failed)


@pytest.mark.parametrize("page", FIRST_STEPS)
def test_the_first_steps_work_in_an_empty_folder(page, isolated):
    """test_wheel.py installs the package, so that step is left out here."""
    isolated.serve_chat(8000)
    statuses = []
    for command in manual.steps(ROOT / page):
        if command.startswith("epochgate up"):
            isolated.start(command, "The gate is open")
        elif command.startswith("epochgate bench"):
            isolated.start(command, "warming up")
        elif not NEEDS_MORE.search(command):
            statuses += re.findall(r"^HTTP/1.1 (\d+)", isolated.run(command), re.MULTILINE)
    assert statuses == ["200", "503"]
