"""Credentials that can be replaced while they are in use: passwords, tokens, certificates and keys.

* The files are read for each new connection, and when `reload_all` is called. Their contents are
  compared, not their times or sizes, so it doesn't matter whether a file was renamed, overwritten,
  or replaced together with its folder, as Kubernetes does.
* A new value is made only after the contents have changed. All users of the same files share it.
* If the files are unusable, for example half written, the last good value stays in use. The
  listener from `set_listener` is told once.
* Files are read in separate threads. If there is a value already, a new connection waits at most
  `WAIT_S` for a newer one, so a blocked volume delays connections but doesn't prevent them.
"""

import asyncio
import hashlib
import ssl
import threading
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Generic, Protocol, TypeVar, runtime_checkable
from weakref import WeakValueDictionary

WAIT_S = 0.05
FILE_MAX_BYTES = 8 * 1024 * 1024  # the part of each file that is compared
TRIES = 3  # for files that change while they are read

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)


class Source(Protocol[T_co]):
    """Names files and makes a value from them. Equal sources share one value."""

    @property
    def files(self) -> tuple[Path, ...]:
        """All files that the value depends on."""

    def load(self) -> T_co:
        """Return the value. This blocks.

        Raises:
            ValueError: The files are unusable. The message names the file and the cause, no secret.
        """


@runtime_checkable
class RenewableSource(Protocol[T]):
    """A source whose next value depends on the one in use."""

    def renew(self, previous: T) -> T:
        """Return the next value, as `load` returns the first.

        Raises:
            PartlyUsableError: A value was made although some files are unusable.
        """


class PartlyUsableError(ValueError, Generic[T]):
    """Some files are unusable. `value` has the changes of the others, and must be used."""

    def __init__(self, why: str, value: T) -> None:
        super().__init__(why)
        self.value = value


class CredentialError(Exception):
    """The files have never been usable so far. The message names the file and the cause."""


@dataclass(frozen=True, slots=True)
class Change:
    """A change of files that are in use.

    Attributes:
        files: The paths of the files.
        why: Why the files are unusable and the last good value stays; None if they are in use.
    """

    files: tuple[Path, ...]
    why: str | None


class Credential(Generic[T]):
    """A value that is updated when its files change. Use `shared` to get one."""

    def __init__(self, source: Source[T]) -> None:
        self._source = source
        self._good: tuple[bytes, T] | None = None  # digest of the contents, and the value
        self._why: str | None = None
        self._wants_new = False
        self._reading = threading.Lock()
        self._next: Future[None] | None = None  # a read that has not begun yet
        self._users: list[Callable[[T], None]] = []

    @property
    def problem(self) -> str | None:
        """Why the files were unusable when they were last read, or None."""
        return self._why

    async def current(self) -> T:
        """Read the files, and return the latest good value.

        Raises:
            CredentialError: There has never been a good value.
        """
        reading = asyncio.wrap_future(self.reload())
        try:
            await asyncio.wait([reading], timeout=None if self._good is None else WAIT_S)
        finally:
            reading.cancel()  # only the wait ends; the thread continues
        if self._good is None:
            raise CredentialError(self._why)
        return self._good[1]

    def subscribe(self, use: Callable[[T], None]) -> None:
        """Pass the current value and each later one to a function.

        Args:
            use: Takes the value. It is called in other threads.
        """
        self._users.append(use)
        if self._good is not None:
            use(self._good[1])
        self.reload()

    def renew(self) -> None:
        """Start to make a new value, even if the files have not changed."""
        self._wants_new = True
        self.reload()

    def reload(self) -> "Future[None]":
        """Start to read the files. The future is done when a new value is in use."""
        waiting = self._next
        if waiting is not None:  # it has not begun, so it will read the latest contents
            return waiting
        done: Future[None] = Future()
        done.set_running_or_notify_cancel()  # from now on the future can't be cancelled
        self._next = done
        try:
            threading.Thread(target=self._run, args=(done,), daemon=True).start()
        except RuntimeError as error:  # the system permits no more threads
            self._next, self._why = None, str(error)
            done.set_result(None)
        return done

    def _run(self, done: "Future[None]") -> None:
        with self._reading:
            self._next = None
            try:
                self._refresh()
            finally:
                done.set_result(None)

    def _refresh(self) -> None:
        why = None
        try:
            changed = self._load()
        except ValueError as error:
            changed, why = False, str(error)
        before, self._why = self._why, why
        if why != before or changed:
            _listener(Change(self._source.files, why))

    def _load(self) -> bool:
        """Read the files. Return whether a new value replaced an old one."""
        for _ in range(TRIES):
            digest = _digest(self._source.files)
            is_same = self._good is not None and self._good[0] == digest
            if is_same and not self._wants_new:
                return False
            value, why = self._make_value()
            if _digest(self._source.files) == digest:
                # Without a digest, the files are tried again: they may become valid with time.
                first, self._good = self._good is None, (b"" if why else digest, value)
                self._wants_new = False
                for use in self._users:
                    use(value)
                if why:
                    raise ValueError(why)
                return not (first or is_same)
        raise ValueError(f"{self._source.files[0]}: the file changes while it is read")

    def _make_value(self) -> tuple[T, str]:
        """Return a new value, and why it lacks the content of some files, or an empty text."""
        if self._good is None or not isinstance(self._source, RenewableSource):
            return self._source.load(), ""
        try:
            return self._source.renew(self._good[1]), ""
        except PartlyUsableError as error:
            return error.value, str(error)


@dataclass(frozen=True, slots=True)
class Access:
    """The credentials for a new connection.

    Attributes:
        secret: The password or token, or None.
        tls: The TLS settings with the client certificate, if any; None for a connection without
            TLS.
    """

    secret: str | None
    tls: ssl.SSLContext | None

    def trimmed(self) -> "Access | None":
        """Return the credentials to try if a server refuses these, or None if there are none.

        Spaces around a password are usually an accident, but only the server knows. So the password
        is sent as it is written first, and then without them.
        """
        secret = (self.secret or "").strip()
        return Access(secret, self.tls) if secret and secret != self.secret else None


class Server(Protocol):
    """A server that needs credentials: a peer, or the receiver of a sink."""

    @property
    def secret_file(self) -> Source[str] | None:
        """The file with the password or token, or None."""

    @property
    def tls_files(self) -> Source[ssl.SSLContext] | None:
        """The files for TLS, or None for a server without TLS."""


class Login:
    """The credentials for one server.

    Args:
        server: Names the files. They are not read yet.
    """

    def __init__(self, server: Server) -> None:
        secret, tls = server.secret_file, server.tls_files
        self._secret = None if secret is None else shared(secret)
        self._tls = None if tls is None else shared(tls)

    async def current(self) -> Access:
        """Return the credentials for the next connection. Call this for each connection.

        Raises:
            CredentialError: A file has never been usable so far.
        """
        return Access(
            None if self._secret is None else await self._secret.current(),
            None if self._tls is None else await self._tls.current(),
        )


_shared: "WeakValueDictionary[Source[Any], Credential[Any]]" = WeakValueDictionary()


def _ignore(change: Change) -> None:
    """Do nothing: commands report unusable files as an error."""


_listener: Callable[[Change], None] = _ignore


def set_listener(listener: Callable[[Change], None]) -> None:
    """Set the function that is told about changed files. It is called in other threads."""
    global _listener  # noqa: PLW0603 (there is one log per process)
    _listener = listener


def shared(source: Source[T]) -> Credential[T]:
    """Return the credential for these files. Equal sources get the same one."""
    return _shared.setdefault(source, Credential(source))


def reload_all() -> None:
    """Start to read all files that are in use. This doesn't block."""
    for credential in list(_shared.values()):
        credential.reload()


def _digest(files: tuple[Path, ...]) -> bytes:
    """Return a digest of the contents. Unreadable files count as files with a certain content."""
    digest = hashlib.sha256()
    for path in files:
        try:
            with path.open("rb") as file:
                content = hashlib.sha256(file.read(FILE_MAX_BYTES)).digest()
        except OSError:
            content = b"unreadable"
        digest.update(b"%d:%b" % (len(content), content))
    return digest.digest()
