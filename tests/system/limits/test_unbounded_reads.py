"""No source file reads input to its end, or builds a tree of YAML, without a limit."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.test_tree import SOURCES, Source

_OWN_STATE = "reads what this process has written into its own folder"
_SHIPPED = "reads files of the package"
_KERNEL = "reads short files of the kernel"
_OWN_FLEET = "reads the files of a fleet that the command has started"
_CHECKED = "reads text that has passed the limits already"
# A file or a folder below sidecar/ -> why it needs no limit.
EXCEPTIONS = {
    "kubernetes/agent/port_watch.py": _KERNEL,
    "audit/read/prover.py": "compares a file with what it is about to write there",
    "audit/sinks/cursor.py": _OWN_STATE,
    "audit/sinks/refusals.py": _OWN_STATE,
    "audit/store": _OWN_STATE,
    "audit/write/segment_ages.py": _OWN_STATE,
    "audit_report/page/report_html.py": _SHIPPED,
    "audit_report/stock": "is itself a part of the folder that it reads, so its user trusts both",
    "authority/archive": _OWN_STATE,
    "authority/evidence/envelope_keeper.py": _OWN_STATE,
    "authority/governance_tiles.py": _OWN_STATE,
    "authority/state_file.py": _OWN_STATE,
    "authority/witness_store.py": _OWN_STATE,
    "policy/cel/precompiled.py": _SHIPPED,
    "cli/check/service_checks.py": _KERNEL,
    "cli/completion.py": "edits the start-up file of the user's shell",
    "deployment/conformance": _OWN_FLEET,
    "deployment/demo": _OWN_FLEET,
    "cli/examples.py": "compares a file with what it is about to write there",
    "deployment/platforms/kubernetes.py": _SHIPPED,
    "deployment/platforms/programs.py": _SHIPPED,
    "deployment/local_fleet": _OWN_FLEET,
    "policy/formatter": _CHECKED,
    "deployment/scaffold/models/route_text.py": _SHIPPED,
    "deployment/local_gate/audit_pruning.py": _OWN_FLEET,
    "console/lineage/indexer.py": "reads one line from the process that has started it",
    "console/proofs/viewer.py": _SHIPPED,
    "console/report/maker.py": "reads one line from the process that has started it",
    "console/server": _SHIPPED,
    "explain/data_files.py": _SHIPPED,
    "fence/guard.py": "reads the key that the sidecar of its pod has written",
    "gate/integrity/file_digests.py": _SHIPPED,
    "authority/governance/folder.py": _OWN_STATE,
    "runtime/process": _KERNEL,
    "gate/lease/marks_file.py": _OWN_STATE,
    "runtime/telemetry/process_metrics.py": _KERNEL,
}
_SUSPECT = re.compile(
    r"\.read(_bytes|lines?)?\(\)|\.read_text\(|json\.load\(|yaml\.\w*(load|compose)"
)
_STREAMS = {"file", "stream", "opened", "stdin", "buffer", "reply"}
_YAML_TREES = {"load", "load_all", "safe_load", "safe_load_all", "compose", "compose_all"}


def unbounded_reads(source: Source) -> Iterator[str]:
    """Yield the place of each call that takes input of any size."""
    if not _SUSPECT.search(source.text):  # parsing each file would take a second
        return
    checks_yaml = "yaml_limits.check(" in source.text or source.path.name == "yaml_limits.py"
    for node in source.nodes:
        if not isinstance(node, ast.Call) or not isinstance(node.func, ast.Attribute):
            continue
        owner, method = ast.unparse(node.func.value), node.func.attr
        is_stream = owner.rpartition(".")[2] in _STREAMS and not node.args
        if not owner.startswith("bundled_files.") and (
            method == "read_text"
            or (method in ("read_bytes", "readlines") and not node.args)
            or (method in ("read", "readline") and is_stream)
            or (owner, method) == ("json", "load")
            or (owner == "yaml" and method in _YAML_TREES and not checks_yaml)
        ):
            yield f"{source.path}:{node.lineno}: {owner}.{method}"


@pytest.mark.parametrize(
    "text",
    [
        "path.read_bytes()",
        "(folder / name).read_text('utf-8')",
        "sys.stdin.buffer.read()",
        "file.readline()",
        "json.load(file)",
        "yaml.safe_load(text)",
    ],
)
def test_a_planted_read_is_found(text):
    assert list(unbounded_reads(Source(Path("sidecar/planted.py"), text)))


def test_input_is_read_only_through_a_limit():
    """Use a limit of sidecar/runtime/host/bounded_read.py, and `yaml_limits.load` for YAML."""
    excepted = {Path("sidecar", name) for name in EXCEPTIONS}
    others = (one for one in SOURCES if excepted.isdisjoint((one.path, *one.path.parents)))
    assert [place for source in others for place in unbounded_reads(source)] == []
