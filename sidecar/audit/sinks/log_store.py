"""Sink of kind log-store: sends the records with their checkpoint to `epochgate run log-store`."""

import socket
from collections.abc import Mapping, Sequence
from http import HTTPStatus
from pathlib import Path

import msgspec

from sidecar.audit.format import checkpoints, log_start, upload
from sidecar.audit.sinks.exporter import MissingRecordsError, RefusedError, SinkError, Thread
from sidecar.audit.sinks.feed import Entry
from sidecar.audit.sinks.http_post import HttpPost
from sidecar.core.canonical import Count
from sidecar.core.log.note import NoteKey
from sidecar.runtime.config import sections
from sidecar.runtime.host.signer import Signer

_POD_MAX = 320  # characters: a namespace, a slash and the name of a pod
_REFUSALS: Mapping[int, str] = {
    HTTPStatus.UNAUTHORIZED: "does not accept the token; check tokenFile",
    HTTPStatus.FORBIDDEN: "takes the token for that of another service; check tokenFile",
    HTTPStatus.NOT_FOUND: "answered 404; the URL of a log store ends with /v1/records",
    HTTPStatus.CONFLICT: "has other records under the name of this log; see the log of the store",
}
_NO_ROOM: Mapping[str, str] = {
    "full": "has no space left; enlarge its volume, or lower its retention",
    "share": "keeps the rest of its space for other services and pods; enlarge its volume",
    "logs": "has too many logs of this service; raise its maxLogs, or lower its retention",
}


class _Refusal(msgspec.Struct):
    reason: str


class _Stored(msgspec.Struct):
    stored_records: Count


class LogStorePost:
    """Sends records to a log store.

    Args:
        settings: Settings of the sink.
        service: Name of the upstream service.
        pod: Where this sidecar runs.
        signer: The key of the logs.
        folders: Folder of each log by the name of the log.
        thread: Runs blocking work.
    """

    def __init__(
        self,
        settings: sections.Sink,
        service: str,
        pod: str,
        signer: Signer,
        folders: Mapping[str, Path],
        thread: Thread,
    ) -> None:
        self._post = HttpPost(settings, upload.CONTENT_TYPE, thread, _check_answer)
        self._service = service
        self._pod = pod
        self._signer = signer
        self._folders = folders

    async def send(self, log: str, entries: Sequence[Entry]) -> int:
        """Send records; see `Exporter.send`."""
        await self._post.send(lambda: self._encode(log, entries))
        return 0

    def _encode(self, log: str, entries: Sequence[Entry]) -> bytes:
        folder = self._folders[log]
        header = upload.Header(
            v=1,
            key=str(NoteKey(log, self._signer.public)),
            service=self._service,
            pod=self._pod,
            segments=tuple(entry.segment for entry in entries),
            base=_text(log_start.read_raw(folder)),
            cosigned=_text(checkpoints.read_cosigned_raw(folder)),
            checkpoint=_text(checkpoints.read_raw(folder)) or "",
        )
        return upload.encode(header, [entry.line for entry in entries], self._signer)

    async def close(self) -> None:
        """Close the connections."""
        await self._post.close()


def pod_name(environment: Mapping[str, str]) -> str:
    """Return `namespace/pod` if the environment names them, or else the name of this host."""
    parts = (environment.get("POD_NAMESPACE"), environment.get("POD_NAME") or socket.gethostname())
    return "/".join(part for part in parts if part).encode(errors="replace").decode()[:_POD_MAX]


def _text(raw: bytes | None) -> str | None:
    return None if raw is None else raw.decode()


def _check_answer(status: int, body: bytes) -> None:
    if status in _REFUSALS:
        raise RefusedError(_REFUSALS[status])
    if status == HTTPStatus.INSUFFICIENT_STORAGE:
        try:
            problem = _NO_ROOM[msgspec.json.decode(body, type=_Refusal).reason]
        except (KeyError, ValueError, RecursionError, msgspec.MsgspecError):
            problem = _NO_ROOM["full"]
        raise SinkError(problem)
    has_gap = status == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE
    if status >= HTTPStatus.MULTIPLE_CHOICES and not has_gap:
        return
    # An acknowledgement lets the sidecar prune, so the 200 of some other server must not count.
    try:
        stored = msgspec.json.decode(body, type=_Stored)
    except msgspec.MsgspecError:
        raise RefusedError("does not answer like a log store; check url") from None
    if has_gap:
        raise MissingRecordsError(stored.stored_records)
