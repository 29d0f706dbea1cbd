"""Starts a child process for work that would delay the pages if it ran in a thread."""

import asyncio
import sys
from collections.abc import Sequence
from pathlib import Path

import sidecar

LINE_MAX_BYTES = 2**20
# The child imports the same package as this process, whatever its working directory contains.
_ROOT = str(Path(sidecar.__file__).resolve().parents[1])
_CODE = "import sys; sys.path.insert(0, sys.argv[1]); from {} import main; sys.exit(main())"


async def start(module: str, descriptors: Sequence[int] = ()) -> asyncio.subprocess.Process:
    """Run the function `main` of a module, with pipes for standard input and output.

    Args:
        module: The full name of the module.
        descriptors: Open files that the child inherits.
    """
    # In its own session, it does not get the Ctrl-C of a terminal.
    return await asyncio.create_subprocess_exec(
        sys.executable,
        "-I" if sys.flags.ignore_environment else "-P",
        "-c",
        _CODE.format(module),
        _ROOT,
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        limit=LINE_MAX_BYTES,
        start_new_session=True,
        pass_fds=descriptors,
    )
