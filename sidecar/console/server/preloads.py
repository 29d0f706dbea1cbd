"""Tells a browser at once which modules a page imports.

A browser finds an import only after it has loaded the module that contains it. Without this list,
the first view of a page waits for up to eight requests, one after the other.
"""

import posixpath
import re

from sidecar.console import STATIC

_IMPORT = re.compile(r'^(?:import|export) [^;]*?from "(\.[^"]+)";', re.MULTILINE)


def link_header(page: str) -> str:
    """Return the value of the header `Link` for a page such as `health`."""
    modules = ["main.js", f"pages/{page}/page.js"]
    for module in modules:  # the list grows meanwhile
        for relative in _IMPORT.findall((STATIC / module).read_text(encoding="utf-8")):
            imported = posixpath.normpath(posixpath.join(posixpath.dirname(module), relative))
            if imported not in modules:
                modules.append(imported)
    links = [f"<static/{module}>; rel=modulepreload" for module in modules]
    # The style sheet comes first, because nothing is drawn without it.
    return ", ".join(["<static/console.css>; rel=preload; as=style", *links])
