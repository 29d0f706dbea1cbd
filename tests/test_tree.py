"""The code as text: the rules of the tree that no linter knows.

Sizes, one word for each thing, who may build a `Permit`, and a test file for each source file.
Each rule is a function from one parsed file to what it finds wrong, so that the rule itself is
tested on a planted fault before it is trusted with the tree.
"""

import ast
import functools
import re
import tomllib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parent.parent
PACKAGE = ROOT / "sidecar"
TESTS = ROOT / "tests"

# Statements are counted, because the formatter decides how many lines each of them takes.
FILE_STATEMENTS_MAX = 500
FUNCTION_STATEMENTS_MAX = 42

# What is not said -> what is said. Read as whole words inside a name: `is_allowed`, `AllowList`.
BANNED_WORDS = {
    "allow": "permit",
    "allowed": "permitted",
    "allowlist": "rule or routes",
    "backend": "upstream",
    "block": "denial",
    "blocked": "contained or denied",
    "blocklist": "rule",
    "breaker": "hold",
    "bypass": "exempt",
    "freeze": "halt",
    "heartbeat": "beat",
    "keyring": "trust",
    "leader": "authority",
    "poller": "follower",
    "pulse": "beat",
    "reject": "deny",
    "rejected": "denied",
    "replica": "peer",
    "ruleset": "policy",
    "spool": "journal",
    "syncer": "follower",
    "thaw": "clear",
    "tripped": "contained",
    "wal": "journal",
    "watchdog": "deadline",
    "watermark": "marks",
}
# Names that a standard gave to something, and that readers would look for.
FOREIGN_NAMES = {"METHOD_NOT_ALLOWED"}  # status 405, RFC 9110
HEADER_BLOCK = re.compile(r"_?(\w+_)?block(_id|_flags)?")  # RFC 7541; only in files about HTTP/2

BANNED_MODULES = {"utils", "util", "helpers", "helper", "common", "manager", "base", "misc"}

# A source file or folder that no test names -> what tests it instead.
TESTED_ELSEWHERE = {
    "sidecar/key_stores/program.py": "tests/key_stores, through both programs",
    "sidecar/cli/conformance.py": "tests/campaigns/conformance/test_against.py, as a command",
    "sidecar/cli/demo.py": "tests/deployment/demo/test_claims.py, as a command",
    "sidecar/deployment/scaffold/models": "tests/deployment/scaffold/test_models.py",
    "sidecar/deployment/demo/control_process.py": "tests/console/demo, as a command",
    "sidecar/deployment/demo/supervisor.py": "tests/console/demo, as a command",
    "sidecar/deployment/demo/controls": "tests/console/demo, through the page",
    "sidecar/cli/audit/stored_logs.py": "tests/campaigns/log_store, as commands",
    "sidecar/audit/store/log_store_metrics.py": "tests/campaigns/log_store, through /metrics",
    "sidecar/cli/cluster": "tests/campaigns/kubernetes/test_cluster_commands.py, as a command",
    "sidecar/cli/check": "tests/cli/check/test_commands.py, through the list of checks",
    "sidecar/kubernetes/checks": "tests/cli/check/test_workloads.py and tests/campaigns/kubernetes",
    "sidecar/authority/signing/service_entries.py": "tests/cli/epoch/test_entries.py",
    "sidecar/cli/options/service_option.py": "tests/cli/epoch/test_entries.py",
    "sidecar/core/request/field_values.py": "tests/core/decision/test_invocations.py",
    "sidecar/core/request/invocation.py": "tests/core/decision/test_invocations.py",
    "sidecar/core/request/body/json_members.py": "tests/core/request/body/test_json_fields.py",
    "sidecar/gate/proxy/open_connection.py": "tests/gate/proxy/test_server.py; only an interface",
    "sidecar/gate/status/port.py": "tests/runtime/process/test_start.py, as a process",
    "sidecar/cli/epoch": "tests/cli/epoch, as a command",
    "sidecar/explain/data_files.py": "tests/explain/test_catalog.py, through the runbooks",
    "sidecar/authority/archive/named_objects.py": "tests/cli/governance/test_export.py",
    "sidecar/authority/fleet_view/region_problems.py": "tests/cli/fleet_status, as a command",
    "sidecar/authority/signing/newest_epoch.py": "tests/cli/epoch/test_newest.py",
    "sidecar/deployment/local_gate": "tests/cli/up, as a command",
    "sidecar/deployment/platforms": "tests/cli/init, as a command",
    "sidecar/deployment/accounts": "tests/cli/peers/test_commands.py, as a command",
    "sidecar/cli/governance": "tests/cli/governance, as a command",
    "sidecar/cli/init": "tests/cli/init and tests/campaigns/walkthroughs/test_init.py",
    "sidecar/cli/up": "tests/cli/up and tests/campaigns/walkthroughs/test_up.py, as a command",
    "sidecar/console/lineage/part.py": "tests/console/lineage/test_page.py, through its routes",
    "sidecar/console/lineage/writer.py": "tests/console/lineage/test_updater.py",
    "sidecar/authority/instances/service_shares.py": "tests/authority/instances/test_tracker.py",
    "sidecar/deployment/local_fleet/peer_accounts.py": "tests/campaigns/peers",
    "sidecar/cli/peers": "tests/cli/peers/test_commands.py, as a command",
    "sidecar/core/issuer/reading/batches.py": "tests/core/issuer/reading, through the readers",
    "sidecar/cli/halt/drafting.py": "tests/cli/halt/test_drafted_clears.py, as a command",
    "sidecar/cli/halt/draft_kind.py": "tests/cli/halt/test_drafted_clears.py, as a command",
    "sidecar/cli/sign_and_publish.py": "tests/cli/epoch/test_draft_kind.py, as commands",
    "sidecar/cli/drafts/kind.py": "tests/cli/epoch/test_draft_kind.py, through the commands",
    "sidecar/cli/halt/look_up.py": "tests/cli/halt/test_halting.py, as a command",
    "sidecar/cli/halt/outcome.py": "tests/cli/halt/test_halting.py, as a command",
    "sidecar/cli/halt/repairs.py": "tests/cli/regions, as a command",
    "sidecar/core/follower/peer_messages.py": "tests/core/follower, through events.py",
    "sidecar/cli/halt/drills.py": "tests/cli/halt/test_compacting.py, as a command",
    "sidecar/core/follower/earlier_keys.py": "tests/core/follower/test_follower_catching_up.py",
    "sidecar/runtime/host/randomness.py": "everything that makes a key: tests/gate",
}

UNFINISHED = re.compile(r"\b(TO" + r"DO|FIX" + r"ME)\b")  # split: this file is searched too


@dataclass(frozen=True, slots=True)
class Source:
    """One Python file: where it is, relative to the root, and the nodes of its syntax tree."""

    path: Path
    text: str

    @property
    def nodes(self) -> list[ast.AST]:
        return parse(self.text)


@functools.lru_cache(maxsize=1)  # a rule may ask for the nodes of a file several times
def parse(text: str) -> list[ast.AST]:
    return list(ast.walk(ast.parse(text)))


Rule = Callable[[Source], Iterator[str]]


def read(*folders: str) -> list[Source]:
    """Every Python file in `folders`, in a stable order."""
    paths = sorted(path for folder in folders for path in (ROOT / folder).rglob("*.py"))
    return [Source(path.relative_to(ROOT), path.read_text("utf-8")) for path in paths]


def count_statements(nodes: Iterable[ast.AST]) -> int:
    return sum(isinstance(node, ast.stmt) for node in nodes)


def too_long(source: Source) -> Iterator[str]:
    if (size := count_statements(source.nodes)) > FILE_STATEMENTS_MAX:
        yield f"{source.path}: {size} statements (at most {FILE_STATEMENTS_MAX})"
    for node in source.nodes:
        is_function = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        if is_function and (size := count_statements(ast.walk(node))) > FUNCTION_STATEMENTS_MAX:
            yield f"{source.path}:{node.lineno}: {node.name} has {size} statements"


def defined_names(source: Source) -> Iterator[tuple[str, int]]:
    """Names this file chooses. Names of other people's code, which it only uses, are not ours."""
    for node in source.nodes:
        match node:
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                yield name, node.lineno
            case ast.ClassDef(name=name):
                yield name, node.lineno
            case ast.arg(arg=name):
                yield name, node.lineno
            case ast.Name(id=name, ctx=ast.Store()):
                yield name, node.lineno
            case ast.Attribute(attr=name, ctx=ast.Store()):
                yield name, node.lineno
            case _:
                pass


def words(name: str) -> set[str]:
    """`isAllowed`, `is_allowed` and `IS_ALLOWED` are the same words."""
    spaced = re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "_", name)
    return set(spaced.lower().split("_"))


def banned_names(source: Source) -> Iterator[str]:
    path = source.path
    for name, line in [*defined_names(source), (path.stem, 1), (path.parent.name, 1)]:
        if name in FOREIGN_NAMES or ("http2" in str(path) and HEADER_BLOCK.fullmatch(name)):
            continue
        for word in sorted(words(name) & BANNED_WORDS.keys()):
            yield f"{path}:{line}: {name}: do not say {word}, say {BANNED_WORDS[word]}"


def built_permits(source: Source) -> Iterator[str]:
    """Calls of `Permit`, and imports that give it another name under which it could be called."""
    for node in source.nodes:
        match node:
            case ast.Call(func=ast.Name(id="Permit") | ast.Attribute(attr="Permit")):
                yield f"{source.path}:{node.lineno}: builds a Permit"
            case ast.ImportFrom(names=names):
                if any(alias.name == "Permit" and alias.asname for alias in names):
                    yield f"{source.path}:{node.lineno}: renames Permit"
            case _:
                pass


def awaits_in_finally(source: Source) -> Iterator[str]:
    """See `audit/write/last_step.py` for what mypyc does with them."""
    for node in source.nodes:
        for statement in node.finalbody if isinstance(node, ast.Try | ast.TryStar) else ():
            for inner in ast.walk(statement):
                if isinstance(inner, ast.Await | ast.AsyncWith | ast.AsyncFor):
                    yield f"{source.path}:{inner.lineno}: awaits inside finally"


def read_docstrings(source: Source) -> Iterator[str]:
    """`python -OO` drops docstrings, so a text that the program needs must be data."""
    for node in source.nodes:
        match node:
            case ast.Name(id="__doc__" | "getdoc") | ast.Attribute(attr="__doc__" | "getdoc"):
                yield f"{source.path}:{node.lineno}: reads a docstring"
            case _:
                pass


def mirror(path: Path) -> Path:
    """Return the test file of a source file: core/lease/test_quorum.py for quorum.py."""
    inside = path.relative_to("sidecar")
    return Path("tests") / inside.parent / f"test_{inside.name}"


SOURCES = read("sidecar")
MIRRORED = [source.path for source in SOURCES if not source.path.name.startswith("__")]


@pytest.mark.parametrize(
    ("rule", "text"),
    [
        (too_long, "x = 1\n" * (FILE_STATEMENTS_MAX + 1)),
        (too_long, "async def f():\n" + "    x = 1\n" * FUNCTION_STATEMENTS_MAX),
        (banned_names, "def is_allowed(): ..."),
        (banned_names, "class HTTPBackendPool: ..."),
        (banned_names, "def f(block_ms): ..."),
        (banned_names, "self.heartbeat = 1"),
        (awaits_in_finally, "async def f():\n try: ...\n finally:\n  if x: await g()"),
        (read_docstrings, "about = section.__doc__"),
        (read_docstrings, "ArgumentParser(description=__doc__)"),
        (read_docstrings, "inspect.getdoc(check)"),
        (built_permits, "Permit(rule)"),
        (built_permits, "gate.Permit(rule)"),
        (built_permits, "from sidecar.core.decision.gate import Permit as P"),
    ],
)
def test_a_planted_fault_is_found(rule: Rule, text: str) -> None:
    assert list(rule(Source(Path("sidecar/core/planted.py"), text)))


def test_names_that_are_only_used_are_not_ours_to_change() -> None:
    text = "session.get(url, allow_redirects=False); header = 'reject'; x = queue.block"
    assert list(banned_names(Source(Path("sidecar/x.py"), text))) == []


def test_there_is_a_tree_to_judge() -> None:
    """An empty list would make every rule below hold for nothing."""
    assert Path("sidecar/__init__.py") in {source.path for source in SOURCES}


def test_files_and_functions_are_short() -> None:
    assert [fault for source in SOURCES for fault in too_long(source)] == []


def test_names_use_the_vocabulary() -> None:
    assert [fault for source in SOURCES for fault in banned_names(source)] == []


def test_only_the_gate_builds_a_permit() -> None:
    """The upstream demands a Permit; hence nothing reaches it that `decide` has not seen."""
    gate = Path("sidecar/core/decision/gate.py")
    others = [source for source in SOURCES if source.path != gate and "Permit" in source.text]
    assert [fault for source in others for fault in built_permits(source)] == []


def test_no_regular_expression_repeats_a_group_possessively() -> None:
    """Python before 3.11.5 matches these wrongly. Write an atomic group, `(?>(?:...)*)`."""
    possessive = re.compile(r"(?<!\()\)(?:[*+?]|\{[0-9,]+\})\+")
    assert possessive.search("(?:a|bc)*+")
    texts = {source.path: (ROOT / source.path).read_text("utf-8") for source in SOURCES}
    assert [path for path, text in texts.items() if possessive.search(text)] == []


def test_the_program_reads_no_docstring() -> None:
    suspects = [source for source in SOURCES if re.search("__doc__|getdoc", source.text)]
    assert [fault for source in suspects for fault in read_docstrings(source)] == []


def test_no_compiled_module_awaits_inside_finally() -> None:
    build = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]
    names = build["targets"]["wheel"]["hooks"]["mypyc"]["include"]
    compiled = [source for source in SOURCES if str(source.path) in names]
    assert len(compiled) == len(names)
    assert [fault for source in compiled for fault in awaits_in_finally(source)] == []


def test_every_module_is_named_after_what_is_in_it() -> None:
    parts = {(part, str(s.path)) for s in SOURCES for part in s.path.with_suffix("").parts}
    assert sorted(path for part, path in parts if part in BANNED_MODULES) == []


def imported_modules(source: Source) -> Iterator[str]:
    """Everything that a file imports, as `package.module` or `package.module.name`."""
    for node in source.nodes:
        match node:
            case ast.Import(names=names):
                yield from (alias.name for alias in names)
            case ast.ImportFrom(module=str(module), names=names):
                yield module
                yield from (f"{module}.{alias.name}" for alias in names)
            case _:
                pass


def test_each_source_file_is_tested() -> None:
    """By the test file of its name, or by one that imports it."""
    imported = {module for source in read("tests") for module in imported_modules(source)}
    missing = [
        f"write {mirror(path)}"
        for path in MIRRORED
        if TESTED_ELSEWHERE.keys().isdisjoint((str(path), str(path.parent)))
        and ".".join(path.with_suffix("").parts) not in imported
        and not (ROOT / mirror(path)).is_file()
    ]
    assert missing == []
