"""A breakage is a small change of the product that one conformance check has to notice."""

import re
import shutil
from dataclasses import dataclass

from tests.support.paths import ROOT

FOLDERS = ("sidecar", "policies")
NOTICED, MISSED, UNCLEAR = "noticed", "MISSED", "UNCLEAR"


@dataclass(frozen=True, slots=True)
class Breakage:
    """One breakage.

    Attributes:
        check: Name of the check that has to fail.
        name: What the broken product does wrong.
        complaint: Regular expression for the message of the check. A check that fails for another
            reason, such as the load of the machine, has not noticed the breakage.
        file: The file to change, relative to the package.
        old: Text that occurs exactly once in the file.
        new: Text that replaces it.
        also: A second pair of texts, if the first change alone would only make the product crash.
    """

    check: str
    name: str
    complaint: str
    file: str
    old: str
    new: str
    also: tuple[str, str] | None = None

    def __str__(self):
        return f"{self.check}/{self.name}"

    def changed_text(self):
        """Return the text of the broken file."""
        text = (ROOT / "sidecar" / self.file).read_text()
        for old, new in filter(None, ((self.old, self.new), self.also)):
            assert text.count(old) == 1, (
                f"{self}: {self.file} contains {old!r} {text.count(old)} times, not once; "
                f"update tests/campaigns/conformance/breakages/rows.py, "
                f"then run: make breakages ARGS={self}"
            )
            text = text.replace(old, new)
        return text

    def judge(self, result):
        """Return what the result of the check, as a dictionary, says about this breakage."""
        if result["held"]:
            return MISSED
        return NOTICED if result["ran"] and re.search(self.complaint, result["seen"]) else UNCLEAR

    def copy_product(self, folder):
        """Write a broken copy of the product to a folder."""
        for name in FOLDERS:
            shutil.copytree(ROOT / name, folder / name)
        (folder / "sidecar" / self.file).write_text(self.changed_text())
