"""The error for a folder without a log.

It has a file of its own, because each command imports it and most commands never read a log.
"""

import errno
from pathlib import Path


class NoLogError(OSError):
    """There is no log in a folder or below it."""

    def __init__(self, folder: Path) -> None:
        advice = (
            "contains no audit log; give the folder that audit.dir names, an export, or a folder "
            "above them"
        )
        super().__init__(errno.ENOENT, advice, str(folder))
