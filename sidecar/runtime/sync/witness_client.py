"""An HTTP client for witnesses, which cosign the checkpoints of audit logs.

* The caller has to verify what a witness returns: cosignatures and checkpoints are plain bytes
  here.
* A witness that doesn't respond within `TIMEOUT_S` has failed. At most `MAX_BYTES` of a response
  are read, and redirections are not followed.

Source: C2SP tlog-witness.
"""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass

import aiohttp

from sidecar.core import escape
from sidecar.core.log import note, tlog_witness
from sidecar.core.log.tlog_witness import Status
from sidecar.core.reason import ProtocolError
from sidecar.runtime.config.credential_files import TlsFiles
from sidecar.runtime.host import credentials
from sidecar.runtime.host.credentials import CredentialError

TIMEOUT_S = 3.0
MAX_BYTES = note.MAX_BYTES


class WitnessError(Exception):
    """The witness sent an unusable response. The message says why."""


class NoResponseError(WitnessError):
    """The witness did not respond."""


@dataclass(frozen=True, slots=True)
class WitnessReply:
    """The response to a submitted checkpoint.

    Attributes:
        lines: The signature lines, not verified yet; b"" if the witness did not cosign.
        size: The size of the latest checkpoint that the witness has cosigned, if the proof started
            from another one.
        contradicts: Whether the log is inconsistent with that checkpoint, according to the witness.
    """

    lines: bytes = b""
    size: int | None = None
    is_inconsistent: bool = False


def open_session() -> aiohttp.ClientSession:
    """Return a session for requests to witnesses. The caller has to close it."""
    # Compression is off, because a small response could expand to any size. Cookies are ignored, so
    # that one witness can't put text into the requests to another.
    return aiohttp.ClientSession(
        auto_decompress=False,
        cookie_jar=aiohttp.DummyCookieJar(),
        headers={"Accept-Encoding": "identity", "User-Agent": "epochgate"},
    )


class WitnessClient:
    """A client for one witness. `tls` names other files than the CAs of the system."""

    def __init__(
        self, url: str, session: aiohttp.ClientSession, tls: TlsFiles | None = None
    ) -> None:
        self.url = url.rstrip("/")
        self._session = session
        self._tls = (
            credentials.shared(tls or TlsFiles()) if url.lower().startswith("https:") else None
        )

    async def add_checkpoint(self, old: int, proof: Sequence[bytes], signed: bytes) -> WitnessReply:
        """Submit a checkpoint for a cosignature.

        Args:
            old: The size of the log from which the proof starts.
            proof: The hashes of the consistency proof, 32 bytes each.
            signed: The signed checkpoint.

        Raises:
            WitnessError: The response can't be used.
            NoResponseError: There was no response.
        """
        body = tlog_witness.encode_request(old, proof, signed)
        status, response, content_type = await self._request("POST", "add-checkpoint", body)
        if status == Status.COSIGNED:
            return WitnessReply(lines=response)
        if status == Status.OTHER_SIZE and content_type == tlog_witness.SIZE_TYPE:
            try:
                return WitnessReply(size=tlog_witness.parse_size(response))
            except ProtocolError as error:
                raise WitnessError(f"status 409: {error.detail}") from None
        # Version 1.0.0 of the specification also has 409 without a size: two roots for one size.
        if status in (Status.INCONSISTENT, Status.OTHER_SIZE):
            return WitnessReply(is_inconsistent=True)
        raise WitnessError(f"status {status}: {_escaped(response)}")

    async def fetch_checkpoint(self, origin: str) -> bytes | None:
        """Return the latest checkpoint of a log that the witness has cosigned, or None.

        Raises:
            WitnessError: The response can't be used.
            NoResponseError: There was no response.
        """
        digest = hashlib.sha256(origin.encode()).hexdigest()
        status, response, _ = await self._request("GET", f"{digest}/checkpoint", None)
        if status == Status.UNKNOWN:
            return None
        if status != Status.COSIGNED:
            raise WitnessError(f"status {status}: {_escaped(response)}")
        return response

    async def _request(self, method: str, path: str, body: bytes | None) -> tuple[int, bytes, str]:
        timeout = aiohttp.ClientTimeout(total=TIMEOUT_S)
        try:
            tls = True if self._tls is None else await self._tls.current()
            async with self._session.request(
                method,
                f"{self.url}/{path}",
                data=body,
                timeout=timeout,
                allow_redirects=False,
                ssl=tls,
            ) as response:
                content = await response.content.read(MAX_BYTES + 1)
                while len(content) <= MAX_BYTES and not response.content.at_eof():
                    content += await response.content.read(MAX_BYTES + 1 - len(content))
                if len(content) > MAX_BYTES:
                    raise WitnessError(f"the response is longer than {MAX_BYTES} bytes")
                return response.status, content, response.content_type
        except TimeoutError:
            raise NoResponseError(f"no response within {TIMEOUT_S} s") from None
        except CredentialError as error:
            raise NoResponseError(str(error)) from None
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise NoResponseError(escape.ascii_text(f"{type(error).__name__}: {error}")) from None


def _escaped(response: bytes) -> str:
    return escape.ascii_text(response[:80].decode("latin-1").strip())
