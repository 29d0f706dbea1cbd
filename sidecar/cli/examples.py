"""`epochgate examples`: list, print and write the files that come with Epochgate."""

import difflib
import re
from collections.abc import Sequence
from itertools import takewhile
from pathlib import Path, PurePosixPath

import click

from sidecar import terminal
from sidecar.runtime.host import bundled_files

_FENCE = "sidecar/fence"
_PLOTS = "benchmarks/plots"
_BENCHMARKS = ("benchmarks/README.md", "benchmarks/RESULTS.md", _PLOTS)
_FOLDERS = ("policies", "deploy", "docs", _FENCE, *_BENCHMARKS)
# File -> the folders that it refers to, which are written with it.
_NEEDS = {
    "deploy/compose/compose.yaml": (
        "deploy/redis",
        "deploy/examples",
        "deploy/prometheus",
        "deploy/grafana",
        "docs/runbooks",
    ),
    "deploy/kubernetes/kustomization.yaml": ("deploy/redis",),
    "deploy/kubernetes/fence/kustomization.yaml": (_FENCE,),
    "docs/reference/performance.md": _BENCHMARKS,
    "benchmarks/RESULTS.md": (_PLOTS,),
}
# In a clone, the same folders can contain keys, passwords and the results of builds.
_LOCAL = re.compile(r"(/\.|^deploy/compose/files/)(?!\.?gitignore$)|\.(pyc|so|key|pem)$")

EXAMPLES = """\b
Examples:
  epochgate examples policies                   # list the policies
  epochgate examples policies/vllm.yaml         # print one file
  epochgate examples docs/operate/halts.md      # print a page of the docs
  epochgate examples policies --out examples    # write examples/policies/
"""


def _complete(_context: click.Context, _parameter: click.Parameter, start: str) -> list[str]:
    return [name for name in (*_FOLDERS, *_all_files()) if name.startswith(start)]


@click.command(epilog=EXAMPLES)
@click.argument("names", nargs=-1, metavar="[NAME]...", shell_complete=_complete)
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write the files below this folder, with the paths that the list shows.",
)
@click.option("--force", is_flag=True, help="With --out, replace files that have other content.")
def examples(names: tuple[str, ...], out: Path | None, *, force: bool) -> None:
    """List, print or write the ready-made policies, the deployment files and the documentation.

    NAME is a file or a folder, such as policies, deploy/compose or docs/operate/halts.md. The
    default is all files. Without --out, the command prints a single file, or lists several files.
    """
    files = _select(names or _FOLDERS)
    if out is not None:
        needed = _select([folder for name in files for folder in _NEEDS.get(name, ())])
        _write(sorted({*files, *needed}), out, force=force)
    elif len(files) == 1:
        terminal.print_document(bundled_files.path(files[0]).read_bytes())
    else:
        terminal.table(("name", "content"), [(name, _summary(name)) for name in files])
        terminal.print_text(
            "To print a file, give its name. To write these files here, add: --out .", err=True
        )


def _all_files() -> list[str]:
    names = (
        str(PurePosixPath(name, path.relative_to(top)))
        for name, top in zip(_FOLDERS, map(bundled_files.path, _FOLDERS), strict=True)
        for path in (top, *sorted(top.rglob("*"), key=lambda p: (p.parent, p)))
        if path.is_file()
    )
    return [name for name in names if not _LOCAL.search(name)]


def _select(names: Sequence[str]) -> list[str]:
    """Return the files that have one of these names, or that are in such a folder."""
    known = _all_files()
    selected = []
    for given in names:
        name = _present_name(given) if PurePosixPath(given).is_relative_to("docs") else given
        files = [file for file in known if PurePosixPath(file).is_relative_to(name)]
        if not files:
            near = [file for file in known if name in file][:3]
            near = near or difflib.get_close_matches(name, [*_FOLDERS, *known], n=1)
            advice = f"did you mean {' or '.join(near)}?" if near else "see: epochgate examples"
            raise terminal.CliError(f"{name}: no such example; {advice}", terminal.USAGE)
        selected += files
    return list(dict.fromkeys(selected))


def _present_name(name: str) -> str:
    """Return where a page is that has moved. Messages of older releases name the old place."""
    lines = bundled_files.path("docs/moved.yaml").read_text("utf-8").splitlines()
    moved = dict(line.split(": ") for line in lines if not line.startswith("#"))
    places = {PurePosixPath("docs", old): f"docs/{new}" for old, new in moved.items()}
    return places.get(PurePosixPath(name), name)


def _summary(name: str) -> str | None:
    """Return the kind of a manifest, or the beginning of the first heading or comment of a file."""
    if name.startswith("policies/invalid/"):
        return "A mistake and its error message"
    text = bundled_files.path(name).read_text("utf-8", errors="replace")
    kind = re.search(r"^kind: (\w+)", text, re.MULTILINE) if name.endswith(".yaml") else None
    if kind and kind[1] in {"RouteTable", "GatePolicyTest", "Kustomization"}:
        return kind[1]
    comment = takewhile(lambda line: line.startswith("#"), text.splitlines())
    prose = " ".join(line[2:] for line in comment if not re.match(r"#!|# (yaml-|ruff:)", line))
    return re.split(r"[.:;](?: |$)", prose)[0] or (kind[1] if kind else None)


def _write(files: Sequence[str], out: Path, *, force: bool) -> None:
    contents = {out / name: bundled_files.path(name).read_bytes() for name in files}
    due = [
        path for path, body in contents.items() if not path.exists() or path.read_bytes() != body
    ]
    edited = [str(path) for path in due if path.exists()]
    if edited and not force:
        raise terminal.CliError(
            f"{', '.join(edited)}: already there with other content, so nothing was written; "
            "choose another --out, or add --force to replace"
        )
    for path in due:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(contents[path])
    folders = ", ".join(sorted({str(out / name.partition("/")[0]) for name in files}))
    terminal.print_text(f"ok: {folders}: {len(due)} written, {len(files) - len(due)} already there")
