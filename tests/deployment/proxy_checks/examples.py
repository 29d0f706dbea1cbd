"""Check the shipped examples after an edit, as a user would make it."""

import shutil

from sidecar.deployment import manifest_files
from sidecar.deployment.proxy_checks.configurations import proxies
from tests.support.paths import ROOT

EXAMPLES = ROOT / "deploy" / "proxies"


def edited(name, *edits):
    """Return the text of an example, in which each `old` is replaced by the `new` after it."""
    text = (EXAMPLES / name).read_text()
    for old, new in zip(edits[::2], edits[1::2], strict=True):
        assert old in text, f"{name} has no {old!r}"
        text = text.replace(old, new, 1)
    return text


def check_files(folder, files):
    """Write files and return the findings about them, without the name of the folder."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    findings = proxies(manifest_files.read([folder]))
    return [(found.result, found.text.replace(f"{folder}/", "")) for found in findings]


def check_example(folder, name, *edits):
    """Return the findings about an edited example and the other files of its proxy."""
    proxy = name.split("/")[0]
    if proxy != "envoy":
        shutil.copytree(EXAMPLES / proxy, folder / proxy)
    return check_files(folder, {name: edited(name, *edits)})


def expect(folder, name, edits, result, marker, words):
    """Assert that an edit causes one problem, at the first line that contains `marker`."""
    findings = check_example(folder, name, *edits)
    lines = (folder / name).read_text().splitlines()
    number = next(
        number for number, line in enumerate(lines, start=1)
        if marker in line and not line.lstrip().startswith("#")
    )  # fmt: skip
    # A mistake may also leave the check in doubt about other lines.
    ignored = ("ok", "unknown") if result == "failed" else ("ok",)
    problems = [found for found in findings if found[0] not in ignored]
    assert [(found, text.split(": ")[0]) for found, text in problems] == [
        (result, f"{name}:{number}")
    ], problems
    assert words in problems[0][1]


def results(findings):
    return sorted({result for result, _ in findings})


def failures(findings):
    return [text for result, text in findings if result == "failed"]


def assert_verdict(findings, result, words=""):
    """Assert that the worst finding has this result, and that one of its kind has these words."""
    assert findings, "the check said nothing"
    assert findings[0][0] == result, findings
    assert any(words in text for found, text in findings if found == result), findings
