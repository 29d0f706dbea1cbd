"""What the setting `hide` keeps from visitors. It is removed on the server.

* `paths`: the paths of requests in audit records, and the paths in policies and route tables.
* `headers`: headers and annotations in audit records, and the headers that policies name.
* `reasons`: text that people have written into halts, clears, epochs and revocations. Reason codes
  such as EG205 are always shown.

Signed bytes cannot be changed, so those that contain something hidden are not served at all.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any, TypeVar

from sidecar.core.objects.trust import Trust

T = TypeVar("T")

HIDDEN = "(hidden)"  # stands in for a text


@dataclass(frozen=True, slots=True)
class Hidden:
    """Which kinds of text are hidden."""

    paths: bool = False
    headers: bool = False
    reasons: bool = False

    @classmethod
    def of(cls, words: Collection[str]) -> "Hidden":
        """Return what the words of the setting `hide` mean."""
        return cls("paths" in words, "headers" in words, "reasons" in words)

    @property
    def words(self) -> list[str]:
        """The hidden kinds, as they are written in the setting."""
        return [word for word in ("paths", "headers", "reasons") if getattr(self, word)]

    def path(self, text: T) -> T | str:
        """Return a path, or `HIDDEN`."""
        return HIDDEN if self.paths and text else text

    def header(self, text: T) -> T | str:
        """Return the name or the value of a header, or `HIDDEN`."""
        return HIDDEN if self.headers and text else text

    def reason(self, text: T) -> T | str:
        """Return a reason that somebody has written, or `HIDDEN`."""
        return HIDDEN if self.reasons and text else text

    def record(self, fields: Mapping[str, Any]) -> dict[str, Any]:
        """Return the fields of an audit record without what is hidden.

        The bytes of the record may be served only if the result equals `fields`.
        """
        shown = dict(fields)
        if "path" in shown:
            shown["path"] = self.path(shown["path"])
        if self.headers:
            shown.pop("headers", None)
        # A policy can calculate an annotation from the path and from any header.
        if (self.paths or self.headers) and shown.get("annotations"):
            shown["annotations"] = dict.fromkeys(shown["annotations"], HIDDEN)
        # The detail of a change of state can quote a signed object, also as base64.
        if self.reasons and shown.get("detail"):
            shown["detail"] = {}
        return shown

    def trust_bytes(self, trust: Trust) -> bytes | None:
        """Return the envelope of a trust document, unless it gives the reason of a revocation."""
        has_reasons = any(key.reason for key in trust.body.revoked)
        return None if self.reasons and has_reasons else trust.raw

    def why_withheld(self, *words: str) -> str | None:
        """Return why signed bytes that contain these kinds of text are not served, or None."""
        found = [word for word in self.words if word in words]
        if not found:
            return None
        return (
            f"This console hides {' and '.join(found)}. It does not send signed bytes that contain "
            "them, so your browser cannot verify this."
        )
