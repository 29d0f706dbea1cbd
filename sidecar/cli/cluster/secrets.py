"""Read and change single keys of Secrets, and leave their other keys as they are."""

import base64
import json
from collections.abc import Mapping

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.runtime.host import saved_text
from sidecar.terminal import CliError

_LABELS = {"app.kubernetes.io/part-of": "epochgate"}


def read(name: str, namespace: str) -> dict[str, bytes]:
    """Return the content of a Secret by key; it is empty if the Secret does not exist."""
    found = kubectl.find("secret", name, namespace) or {}
    return {key: base64.b64decode(text) for key, text in (found.get("data") or {}).items()}


def password(content: bytes, where: str) -> str:
    """Return the one line in the value of a key, which may come from a file of any encoding.

    Raises:
        CliError: the value is something else.
    """
    try:
        (line,) = saved_text.filled_lines(content)
        return line.decode()
    except ValueError:
        raise CliError(f"{where} must be one line of text", terminal.CONFIGURATION) from None


def update(name: str, namespace: str, changes: Mapping[str, str | None]) -> None:
    """Set keys of a Secret, and remove those whose value is None. Create the Secret if needed.

    Two commands that change different keys at the same time do not undo each other's changes.
    """
    data = {
        key: None if text is None else base64.b64encode(text.encode()).decode()
        for key, text in changes.items()
    }
    found = kubectl.find("secret", name, namespace)
    if found is None and any(data.values()):
        metadata = {"name": name, "namespace": namespace, "labels": _LABELS}
        content = {key: text for key, text in data.items() if text}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": content}
        kubectl.run("create", "--filename=-", stdin=json.dumps(secret))
    elif found and any((found.get("data") or {}).get(key) != one for key, one in data.items()):
        kubectl.run(
            "patch",
            "secret",
            f"--namespace={namespace}",
            name,
            "--type=merge",
            "--patch-file=/dev/stdin",
            stdin=json.dumps({"data": data}),
        )
