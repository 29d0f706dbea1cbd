"""The names of the files in the folder of a report."""

import re
from collections.abc import Container

REPORT_HTML = "report.html"
REPORT_JSON = "report.json"
REQUEST = "request.json"
SUMS = "SHA256SUMS"
TRUST = "trust.json"
CONFORMANCE = "conformance.json"
SEARCH = "search.json"  # what the search for one person found in the logs, which are left out

LOGS = "logs"
GOVERNANCE = "governance"
REMEMBERED = "remembered"
PROOFS = "proofs"
TRUST_DOCUMENTS = "trust"
EPOCHS = "epochs"
POLICIES = "policies"

NAME_MAX = 100  # characters

_UNSAFE = re.compile(r"[^A-Za-z0-9._-]+")
# Readers of logs give these names a meaning, and Windows reserves the others.
_RESERVED = re.compile(
    r"(tiles?|base|checkpoint|cosigned|logs|scratch|log\.vkey|[0-9]{8}\.jsonl"
    r"|(con|prn|aux|nul|com[0-9]|lpt[0-9])(\..*)?|)",
    re.IGNORECASE,
)


def safe_name(text: str, taken: Container[str]) -> str:
    """Return a file name for any text that is not in `taken`, which has names in lower case."""
    stem = _UNSAFE.sub("_", text)[-NAME_MAX:].strip(".-")
    if _RESERVED.fullmatch(stem):
        stem = f"_{stem}"
    name, number = stem, 1
    while name.lower() in taken:
        number += 1
        name = f"{stem}-{number}"
    return name
