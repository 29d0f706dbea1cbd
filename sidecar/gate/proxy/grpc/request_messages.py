"""The body of a gRPC call, which is scanned before it is passed on.

* Bytes pass as soon as they are scanned, so a large message needs no buffer. The piece that
  completes a message passes only if the models of that message have a permit. So the service never
  gets a complete message that was not checked.
* Before the decision about the call, the start of the first message is buffered.
* Each turn of the event loop scans a limited part. No more is taken from the client meanwhile.
"""

from typing import Final

from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.grpc_messages import INCOMPLETE, PREFIX_BYTES, MessageReader
from sidecar.core.request.invocation import Invocation
from sidecar.core.request.sources import Sources
from sidecar.core.rules.routes import EXEMPT_MESSAGE_MAX_BYTES
from sidecar.gate.proxy.client_side import ClientSide
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.request_body import RequestBody

DECISIONS_MAX: Final = 16  # for one call; one more covers all further models
TOO_MANY: Final = f"the call has needed more than {DECISIONS_MAX} decisions about its models"
_EXEMPT_MAX_BYTES: Final = PREFIX_BYTES + EXEMPT_MESSAGE_MAX_BYTES


class RequestMessages(RequestBody):
    """The messages of one call.

    Attributes:
        names_models: Whether the policy reads models from these messages.
        undecided: What a message will run whose end waits for a decision; otherwise None.
        is_held: Whether nothing may pass for now.
    """

    __slots__ = (
        "_cleared",
        "_decided",
        "_earlier",
        "_messages",
        "_passed",
        "_piece",
        "_scanned",
        "_sources",
        "is_held",
        "names_models",
        "undecided",
    )

    def __init__(self, request: ParsedRequest, sources: Sources) -> None:
        super().__init__(request)
        reader = sources.message_reader(request.head)
        self.names_models = reader is not None
        self.undecided: Invocation | None = None
        self.is_held = False
        self._sources = sources
        self._messages = reader or MessageReader(None)
        self._decided: list[Invocation] = []
        self._earlier: bytearray | None = None  # pieces that were scanned before the decision
        self._piece = b""
        # Positions in the piece, up to which it was passed on, may be passed on, and was scanned.
        self._passed = self._cleared = self._scanned = 0

    @property
    def is_between_messages(self) -> bool:
        """Whether the client owes no part of a message."""
        return self._messages.is_between

    @property
    def has_buffered_body(self) -> bool:
        """Whether bytes wait here that can be scanned or decided about now."""
        return self.paused and not self.is_held

    # Before the decision.

    def read_first_model(self, client: ClientSide) -> Invocation | None:
        """Return what the call is decided by, or None if more of its first message is needed.

        Raises:
            ProtocolError: The body is too large, or ends within a message.
        """
        self._scan(client)
        client.kept_bytes = len(self._earlier or b"") + len(self._piece)
        reader, sources, found = self._messages, self._sources, self.undecided
        self.has_backlog = found is None and self._scanned < len(self._piece)
        if found is None and not self.has_backlog:
            if reader.problem or reader.has_name:
                found = sources.of_message(self._request.head, reader)
            elif self.done or len(self._earlier or b"") + self._scanned >= sources.grpc_max_bytes:
                found = sources.pending()
        self.preread_limit = sources.grpc_max_bytes
        if found is not None:
            self.add_decided(found)
        return found

    def pending(self) -> Invocation:
        """Return what the call runs while it has sent no complete message."""
        return self._sources.pending()

    def read_small_call(self, client: ClientSide) -> Reason | None:
        """Buffer an exempt call. Return why it is more than one small message, or None.

        The call is complete when `done` is true.

        Raises:
            ProtocolError: The body is too large for the limit of all bodies.
        """
        if not self.done:
            self._piece += self._take(client, _EXEMPT_MAX_BYTES + 1)
        self.preread_limit, self.has_backlog = 0 if self.done else _EXEMPT_MAX_BYTES, False
        body = bytes(self._earlier or b"") + self._piece
        length = PREFIX_BYTES + int.from_bytes(body[1:PREFIX_BYTES], "big")
        if len(body) >= PREFIX_BYTES and length > _EXEMPT_MAX_BYTES:
            return Reason.REQUEST_BODY_TOO_LARGE
        if body[:1] not in (b"", b"\0") or len(body) > length or (self.done and len(body) < length):
            return Reason.REQUEST_MALFORMED
        return None

    def clear_small_call(self) -> None:
        """Let a call pass that `read_small_call` has accepted, whatever its message names."""
        self._messages, self.undecided = MessageReader(None), None
        self._cleared = self._scanned = len(self._piece)

    # From the decision on.

    def add_decided(self, found: Invocation) -> None:
        """Let messages that run this pass. The caller ends the call if its decision is a denial."""
        self._decided.append(found)
        self.undecided, self._cleared, self.preread_limit = None, self._scanned, 0

    def read(self, client: ClientSide) -> bytes:
        """Return the payload that can be sent now.

        Raises:
            ProtocolError: The body is too large, or ends within a message that names a model.
        """
        if self.is_held:
            return b""
        self._scan(client)
        payload, self._passed = self._piece[self._passed : self._cleared], self._cleared
        if self._earlier is not None:
            payload, self._earlier = bytes(self._earlier) + payload, None
        self.paused = self._passed < len(self._piece)
        if not self.paused:
            self._begin_piece(b"")
        client.kept_bytes = len(self._piece)
        return payload

    def close(self) -> None:
        """Read no more, and free the buffered bytes."""
        super().close()
        self._begin_piece(b"")
        self._messages, self._earlier, self.undecided = MessageReader(None), None, None
        self.paused = self.has_backlog = False
        self.preread_limit = 0

    def _begin_piece(self, piece: bytes) -> None:
        self._piece = piece
        self._passed = self._cleared = self._scanned = 0

    def _scan(self, client: ClientSide) -> None:
        """Scan until a message needs a decision, or the data or the work of this turn ends."""
        if self._cleared == len(self._piece) and not self.done and (taken := self._take(client)):
            if self._passed < len(self._piece):
                self._earlier = self._earlier or bytearray()
                self._earlier += self._piece[self._passed :]
            self._begin_piece(taken)
        piece, reader = self._piece, self._messages
        while self.undecided is None and self._scanned < len(piece):
            if reader.steps_left <= 0:
                reader.refill()
                return
            self._scanned = reader.scan(piece, self._scanned)
            if reader.is_between and self.names_models:
                self.undecided = self._needed_decision(reader)
            if self.undecided is None:
                self._cleared = self._scanned
        if self.done and self.names_models and not reader.is_between:
            raise ProtocolError(Reason.REQUEST_MALFORMED, INCOMPLETE)

    def _needed_decision(self, reader: MessageReader) -> Invocation | None:
        found = self._sources.of_message(self._request.head, reader)
        if found not in self._decided and len(self._decided) >= DECISIONS_MAX:
            found = self._sources.unknown(TOO_MANY)
        return None if found in self._decided else found
