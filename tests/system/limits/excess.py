"""Input of ten times each limit, with the command that must refuse it.

The tests run these commands in process, and `python -m benchmarks limits` measures them.
"""

import bz2
import lzma
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from sidecar.cli.options import log_files
from sidecar.cli.policy.replay.access_log import source
from sidecar.runtime.config import yaml_document
from sidecar.runtime.config.as_written import yaml_limits
from sidecar.runtime.config.problem import PROBLEMS_MAX
from sidecar.runtime.host import bounded_read
from sidecar.runtime.host.bounded_read import MIB, Limit
from tests.cli.written import POLICY, ROUTES
from tests.runtime.config.builders import SIDECAR
from tests.support import builders

TIMES = 10
FILE = "excess.yaml"
ENDLESS = "/dev/zero"


@dataclass(frozen=True, slots=True)
class Excess:
    """One refusal.

    Attributes:
        command: Runs in a folder that `prepare` has filled.
        content: Returns the content of `FILE`, or the size of a file of zeros.
        message: A part of the error.
    """

    command: str
    content: Callable[[], str | bytes | int]
    message: str

    def prepare(self, folder: Path) -> list[str]:
        """Write the files into a folder, and return the arguments of the command."""
        (folder / "log").mkdir(exist_ok=True)
        (folder / "log" / "00000000.jsonl").touch()
        (folder / "policy.yaml").write_text(POLICY)
        (folder / "routes.yaml").write_text(ROUTES)
        (folder / "trust.json").write_bytes(builders.trust_bytes())
        (folder / "sidecar.yaml").write_text(SIDECAR)
        content = self.content()
        with (folder / FILE).open("wb") as file:
            if isinstance(content, int):
                file.truncate(content)
            else:
                file.write(content.encode() if isinstance(content, str) else content)
        return self.command.format(FILE).split()


def _sizes(limit: Limit, *commands: str) -> dict[str, Excess]:
    """Return a large file for each command, and a device without an end for the first."""
    message = f"is larger than {bounded_read.show_size(limit.max_bytes)}"
    found = {
        f"size: {one}": Excess(one, lambda: TIMES * limit.max_bytes, message) for one in commands
    }
    return found | {f"device: {commands[0]}": Excess(commands[0].format(ENDLESS), str, message)}


def _each(name: str, content: Callable[[], str], message: str, *commands: str) -> dict[str, Excess]:
    return {f"{name}: {command}": Excess(command, content, message) for command in commands}


def _deep() -> str:
    depth = 20 * TIMES * yaml_limits.DEPTH_MAX
    return f"apiVersion: x/v1\nkind: Thing\nspec: {'[' * depth}{']' * depth}\n"


def _aliases() -> str:
    levels = "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n}, ' * 10}]\n" for n in range(9))
    return f"apiVersion: v1\nkind: ConfigMap\na0: &a0 auth\n{levels}"


def _long_aliases() -> str:
    return f"apiVersion: v1\nkind: ConfigMap\na: &a {'x' * 100_000}\nb: [{'*a, ' * 10_000}]\n"


def _unknown_keys(document: str) -> str:
    return document + "".join(f"  key{number}: 1\n" for number in range(10_000))


_REPLAY = "policy replay --access-log {} --candidate policy.yaml --routes routes.yaml"
_CHECK, _INJECT = "check --manifests {}", "inject -f {}"
_MORE_ERRORS = f"more than {PROBLEMS_MAX} errors"

EXCESSES = {
    **_sizes(
        bounded_read.MANIFEST, "policy check {}", "policy fmt {}", "policy test {}",
        "policy build {} --out built.json", "policy diff policy.yaml {}",
    ),
    **_sizes(
        bounded_read.CONFIGURATION, "config check {}",
        "policy explain policy.yaml --routes routes.yaml -f {}",
    ),
    **_sizes(bounded_read.KUBERNETES, _CHECK, _INJECT),
    **_sizes(
        bounded_read.SIGNED, "trust show {}", "epoch show {} --trust trust.json",
        "audit report log --governance log --trust {} -O report",
    ),
    **_sizes(bounded_read.SECRET, "trust sign trust.json --previous trust.json --key {}"),
    **_sizes(bounded_read.PUBLIC_KEYS, "audit verify log --key-file {}"),
    **_sizes(bounded_read.REQUEST_BODY, "bench --body {}"),
    "size: proof": Excess("proof inspect {}", lambda: 50 * MIB, "limit"),
    "size: remembered": Excess("audit verify log --remembered {}", lambda: 320 * MIB, "larger"),
    "characters: config check": Excess(
        "config check {}", lambda: SIDECAR + "#\n" * 3 * yaml_document.MAX_BYTES, "is longer than"
    ),
    **_each(
        "depth", _deep, yaml_limits.TOO_DEEP, "policy check {}", "policy fmt {}",
        "config check {}", _CHECK, _INJECT,
    ),
    **_each("aliases", _aliases, "has aliases that expand", _CHECK, _INJECT),
    **_each("long aliases", _long_aliases, "has aliases that expand", _INJECT),
    **_each(
        "values", lambda: f"[{'a,' * TIMES * yaml_document.VALUES_MAX}]", "lines; split it",
        "policy check {}",
    ),
    **_each("errors", lambda: _unknown_keys(POLICY), _MORE_ERRORS, "policy check {}"),
    **_each("errors", lambda: _unknown_keys(SIDECAR), _MORE_ERRORS, "config check {}"),
    **_each("repeated keys", lambda: "a: 1\n" * 10_000, _MORE_ERRORS, "policy check {}"),
    **_each(
        "lines", lambda: "no request\n" * TIMES * source.LINES_BEFORE_REQUEST_MAX,
        "no line contains a request", _REPLAY,
    ),
    **_each(
        "device", str, f"longer than {bounded_read.show_size(log_files.LINE_MAX_BYTES)}",
        _REPLAY.format(ENDLESS), f"audit compare {ENDLESS} log",
    ),
    "bzip2: policy replay": Excess(
        _REPLAY, lambda: bz2.compress(bytes(MIB)) * 1000, "expands to more than"
    ),
    "xz: audit compare": Excess(
        "audit compare {} log", lambda: lzma.compress(bytes(MIB), preset=0) * 1000,
        "expands to more than",
    ),
}  # fmt: skip
