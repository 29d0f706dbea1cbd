"""Say what a request will run, from the sources that its policy declares.

The proxy, external authorization, policy tests and replays all use `Sources`. It collects the
values of the sources (`head_fields.py`, `body/`), and `field_values.py` turns them into names. A
new kind of body needs only a scanner that returns `Fields`.

Rules:

* If sources disagree, or two parsers could read one of them differently, the result is unknown.
* A policy that lists sources never believes the header that the route table names. That header can
  only make the model unknown.
* A policy without such a list believes that header, if the body does not name another model.
* The messages of a WebSocket are not read, so its model and its tools are unknown.
* A gRPC call is read only as protobuf, by the sources of its method. Nothing else is read on the
  path of such a method, and no body with a Content-Type of gRPC is read as JSON.
* What was read under other declarations does not count under the present ones.
"""

import re
from collections.abc import Iterator  # noqa: TC003 (loaded anyway)
from dataclasses import replace
from typing import Final, Protocol

from msgspec import UNSET

from sidecar.core.request import field_values, grpc_messages
from sidecar.core.request.body.decompression import PIECE_MAX_BYTES, Decompressor
from sidecar.core.request.body.form_fields import FormScanner
from sidecar.core.request.body.json_fields import JsonFields
from sidecar.core.request.body.problem import Fields, UnreadableError
from sidecar.core.request.grpc_messages import GrpcMethod, MessageReader
from sidecar.core.request.head import Header, RequestHead, has_header, single_value
from sidecar.core.request.head_fields import Found, HeadFields, unclear_header
from sidecar.core.request.invocation import WEBSOCKET_MODELS, WEBSOCKET_TOOLS, Call, Invocation
from sidecar.core.request.model_names import EXACT, Spelling
from sidecar.core.request.source_body import (
    ModelBody,
    ModelDeclaration,
    SourceBody,
    ToolsBody,
    ToolsDeclaration,
)

JSON_TYPE: Final = re.compile(
    rb'application/(?:[a-z0-9!#$&^_.+-]+\+)?json[ \t]*(?:;[ \t]*charset="?utf-8"?[ \t]*)?',
    re.IGNORECASE,
)
WRONG_TYPE: Final = "the Content-Type of the body does not say JSON in UTF-8"
COMPRESSED: Final = "the body is compressed"
COMPRESSED_FORM: Final = "the form is compressed, which servers handle in different ways"
NOT_READ: Final = "the body was not read under the present policy"
NO_KEY: Final = 'the body is no JSON object with a key "model"'
NO_NAME: Final = "the request names no model; if it runs none, its rule needs `runs: nothing`"
TWO_MODELS: Final = "the header and the body do not name the same model"
NOT_LISTED: Final = (
    "the service may run its model under any name, and the route table does not name that model"
)
NO_FIELD: Final = "the policy does not say where the messages of this gRPC method name their model"
NOT_GRPC: Final = (
    "the request is no gRPC call over HTTP/2 whose protobuf messages pass through the gate"
)
NO_TOOLS: Final = "the policy does not say where a request names its tool"

_CONTENT_NAMES: Final = frozenset(
    (b"content-type", b"content_type", b"content-encoding", b"content_encoding")
)
_PLAIN_JSON: Final = [
    [(b"content-type", b"application/json" + charset)]
    for charset in (b"", b"; charset=utf-8", b"; charset=UTF-8")
]
_PROTOBUF: Final = [
    [(b"content-type", kind)] for kind in (b"application/grpc", b"application/grpc+proto")
]
_FIRST_FORM: Final = (SourceBody(body="model"),)
_CACHE_MAX: Final = 256  # results; a service has few models and tools
_CACHED_BYTES_MAX: Final = 512  # of the values from which a cached result was made


class _Scanner(Protocol):
    def feed(self, data: bytes) -> None: ...

    def end(self) -> tuple[Fields, ...]: ...


class Sources:
    """The compiled declarations `model` and `tools` of a policy.

    Attributes:
        max_bytes: How much of a body is buffered in memory; 0 if no source is in JSON or a form.
        grpc_methods: The gRPC methods whose messages are read, by their paths.
        grpc_max_bytes: How much of such a call is buffered until its model has been found.
        lists_sources: Whether the policy lists the sources of the model.
        reads_model: Whether the policy reads the model, from listed sources or from the body.
        reads_calls: Whether the policy reads JSON-RPC calls.
        runs_models: False if the policy says that the service runs no model.
        runs_tools: False if the policy says that the service runs no tool.
        only_listed: Whether names count only on a route that lists its models.
        separator: The character at which the service splits a name, or an empty string.
        spelling: What the service ignores in the name of a model.
    """

    __slots__ = (
        "_any_type",
        "_by_key",
        "_declared",
        "_has_further",
        "_head",
        "_json",
        "_known",
        "_last_without_tools",
        "grpc_max_bytes",
        "grpc_methods",
        "lists_sources",
        "max_bytes",
        "only_listed",
        "reads_calls",
        "reads_model",
        "runs_models",
        "runs_tools",
        "separator",
        "spelling",
    )

    def __init__(self, model: ModelDeclaration = UNSET, tools: ToolsDeclaration = UNSET) -> None:
        self.runs_models, self.runs_tools = model != "none", tools != "none"
        self.reads_model = isinstance(model, ModelBody)
        self.reads_calls = isinstance(tools, ToolsBody)
        self.lists_sources = self.only_listed = self._any_type = False
        self.spelling, self.separator, self.max_bytes = EXACT, "", 0
        sources: tuple[SourceBody, ...] = ()
        if isinstance(model, ModelBody):
            sources = model.sources or _FIRST_FORM
            self.lists_sources, self.only_listed = bool(model.sources), bool(model.only_listed)
            self._any_type, self.separator = bool(model.any_content_type), model.separator or ""
            self.spelling = Spelling.of(model.spelling)
            self.max_bytes = model.max_bytes if any(one.body for one in sources) else 0
        self.grpc_max_bytes = model.max_bytes if isinstance(model, ModelBody) else 0
        self.grpc_methods = {
            path.encode(): GrpcMethod([one for one in sources if one.grpc == path])
            for path in dict.fromkeys(one.grpc for one in sources if one.grpc is not UNSET)
        }
        self._has_further = bool(self.separator) or any(
            one.means == "further" and one.grpc is UNSET for one in sources
        )
        self._by_key = {one.body: one for one in sources if one.body is not UNSET}
        keys = [*self._by_key]
        if isinstance(tools, ToolsBody):
            self.max_bytes = max(self.max_bytes, tools.max_bytes)
            keys += [key for key in (field_values.METHOD, field_values.TOOL) if key not in keys]
        self._declared = (
            sources,
            self.lists_sources,
            self.separator,
            self._any_type,
            self.reads_calls,
        )
        self._head = HeadFields(sources)
        self._json = JsonFields(keys, has_batches=self.reads_calls) if keys else None
        self._known: dict[tuple[object, ...], Invocation] = {}
        self._last_without_tools = (Invocation(), Invocation(call_problem=NO_TOOLS))

    # Reading the body. The caller stores the result in `head.invocation`.

    def read(self, head: RequestHead, body: bytes) -> Invocation:
        """Return what a request with this complete body will run."""
        if (messages := self.message_reader(head)) is not None:
            return self._read_messages(head, messages, body)
        return self.read_uncompressed(head, body) or self._read_with_reader(head, body)

    def read_uncompressed(self, head: RequestHead, body: bytes) -> Invocation | None:
        """Like `read`, but return None for a compressed body, because it can take much longer."""
        if self._json is None or _content_lines(head.headers) not in _PLAIN_JSON:
            is_compressed = has_header(head.headers, b"content-encoding")
            return None if is_compressed else self._read_with_reader(head, body)
        try:
            return self.combine(head, self._json.read(body), is_form=False)
        except UnreadableError as error:
            return self.unknown(str(error))

    def _read_with_reader(self, head: RequestHead, body: bytes) -> Invocation:
        reader = self.reader(head)
        reader.feed(body)
        return reader.end()

    def reader(self, head: RequestHead) -> "BodyReader":
        """Return a reader for a body that arrives in pieces."""
        reader = BodyReader(self, head)
        if self._json is not None:
            try:
                reader.start(*self._choose_scanner(head.headers, self._json))
            except UnreadableError as error:
                reader.problem, reader.is_refused = str(error), True
        return reader

    def unknown(self, problem: str) -> Invocation:
        """Return the result for a body that can't be read."""
        return Invocation(
            model_problem=problem if self.reads_model else "",
            call_problem=problem if self.reads_calls else "",
            is_unreadable=self.reads_model,
            read_by=self._declared,
        )

    def _choose_scanner(
        self, headers: tuple[Header, ...], fields: JsonFields
    ) -> tuple[_Scanner, Decompressor | None]:
        lines, decompressor = tuple(_content_lines(headers)), None
        if _has_grpc_type(lines):
            raise UnreadableError(WRONG_TYPE)
        if has_header(lines, b"content-encoding"):
            coding = single_value(lines, b"content-encoding")
            if coding is None or not (self.lists_sources or self.reads_calls):
                raise UnreadableError(COMPRESSED)
            decompressor = Decompressor(coding)
        kind = single_value(lines, b"content-type") or b""
        if self.lists_sources and any(b"multipart/" in line[1].lower() for line in lines):
            # A service that does not decompress would find a form in the comment of a gzip header.
            if decompressor is not None and not decompressor.is_identity:
                raise UnreadableError(COMPRESSED_FORM)
            return FormScanner(self._by_key, kind), None
        # Other text than UTF-8 is no valid JSON for the scanner, unless a charset redefines it.
        is_read_anyway = self._any_type and not any(b"charset" in line[1].lower() for line in lines)
        if is_read_anyway or JSON_TYPE.fullmatch(kind) or (self._any_type and _is_utf8(kind)):
            return fields.scanner(), decompressor
        raise UnreadableError(WRONG_TYPE)

    def combine(self, head: RequestHead, items: tuple[Fields, ...], *, is_form: bool) -> Invocation:
        """Return what a request will run, given the fields of each object in its body."""
        if head.path in self.grpc_methods:
            return self.unknown(NOT_GRPC)
        if head.is_grpc and (self.max_bytes or self.grpc_methods):
            return self.unknown(NO_FIELD)
        try:
            in_head = self._head.read(head) if self._head.is_used else ()
        except UnreadableError as error:
            return self.unknown(str(error))
        if in_head and self.grpc_methods and _has_grpc_type(head.headers):
            return self.unknown(NOT_GRPC)
        key = (items, in_head, is_form)
        found = self._known.get(key)
        if found is None:
            found = self._make(items, in_head, is_form=is_form)
            values = [value for fields in (*items, in_head) for _, value in fields]
            if len(items) <= 1 and sum(map(len, values)) <= _CACHED_BYTES_MAX:
                self._remember(key, found)
        if found.calls and (problem := _header_problem(head.headers, found.calls)):
            return replace(found, calls=(), call_problem=problem)
        return found

    def _remember(self, key: tuple[object, ...], found: Invocation) -> None:
        if len(self._known) >= _CACHE_MAX:
            self._known.clear()
        self._known[key] = found

    def _make(self, items: tuple[Fields, ...], in_head: Found, *, is_form: bool) -> Invocation:
        is_in_path = any(source.path is not UNSET for source, _ in in_head)
        found = Invocation(is_in_path=is_in_path, read_by=self._declared)
        if self.reads_model:
            try:
                names = [self._models(one, in_head, is_form=is_form) for one in items or [()]]
                if all(names):
                    found = replace(found, models=field_values.limited(sum(names, ())))
                elif self.lists_sources or items:
                    found = replace(found, model_problem=NO_NAME if self.lists_sources else NO_KEY)
                    if self._has_further:
                        names = [
                            self._models(one, in_head, is_form=is_form, needs_main=False)
                            for one in items or [()]
                        ]
                        found = replace(found, further_models=field_values.limited(sum(names, ())))
            except UnreadableError as error:
                found = replace(found, model_problem=str(error), is_unreadable=True)
        if not self.reads_calls:
            return found
        if is_form:
            return replace(found, call_problem=WRONG_TYPE)
        try:
            return replace(found, calls=field_values.calls_of(items))
        except UnreadableError as error:
            return replace(found, call_problem=str(error))

    def _models(
        self, fields: Fields, in_head: Found, *, is_form: bool, needs_main: bool = True
    ) -> tuple[bytes, ...]:
        found: list[tuple[SourceBody, field_values.Value]] = [
            (source, value.decode("latin-1")) for source, value in in_head
        ]
        for key, raw in fields:
            if key in self._by_key:
                value = raw.decode("latin-1") if is_form else field_values.json_value(raw)
                found.append((self._by_key[key], value))
        return field_values.models_of(found, self.separator, needs_main=needs_main)

    # Reading the messages of a gRPC call.

    def message_reader(self, head: RequestHead) -> MessageReader | None:
        """Return a reader for the messages of a gRPC call, or None if they are not read."""
        method = self.grpc_methods.get(head.target) if head.is_grpc else None
        if method is None or _content_lines(head.headers) not in _PROTOBUF:
            return None
        return MessageReader(method)

    def of_message(self, head: RequestHead, reader: MessageReader) -> Invocation:
        """Return what the present message will run, as far as it has been read."""
        if reader.problem or reader.method is None:
            return self.unknown(reader.problem or NO_FIELD)
        try:
            fields, in_head = reader.fields, self._head.read(head) if self._head.is_used else ()
            key = (head.path, fields, in_head)
            found = self._known.get(key)
            if found is not None:
                return found
            models, is_known = reader.method.models(fields, in_head, self.separator)
        except UnreadableError as error:
            return self.unknown(str(error))
        found = replace(self.pending(), is_pending=False, models=models)
        found = found if is_known else replace(found, model_problem=NO_NAME)
        if sum(len(value) for _, value in (*fields, *in_head)) <= _CACHED_BYTES_MAX:
            self._remember(key, found)
        return found

    def pending(self) -> Invocation:
        """Return the result for a gRPC call that has sent no message yet."""
        call_problem = WRONG_TYPE if self.reads_calls else ""
        return Invocation(call_problem=call_problem, is_pending=True, read_by=self._declared)

    def _read_messages(self, head: RequestHead, reader: MessageReader, body: bytes) -> Invocation:
        """Return what all messages of a call will run together."""
        total, position = self.pending(), 0
        while position < len(body) and not total.is_unreadable:
            reader.refill()
            position = reader.scan(body, position)
            if reader.is_between:
                found = self.of_message(head, reader)
                total = replace(
                    found,
                    models=tuple(dict.fromkeys(total.models + found.models)),
                    model_problem=found.model_problem or total.model_problem,
                )
        return total if reader.is_between else self.unknown(grpc_messages.INCOMPLETE)

    # For the decision.

    def resolve(self, head: RequestHead, header: bytes | None) -> Invocation:
        """Return what a request will run.

        A result without models and without a problem means that the request has no place for a
        name, which only a policy without a list of sources accepts.

        Args:
            head: The request head, with what was read from its body.
            header: The header that names the model according to the route table, or None.
        """
        found = self._stored(head)
        if not self.reads_calls and self.runs_tools:
            found = self._without_tools(found)
        elif self.reads_calls and head.is_websocket:
            found = replace(found, call_problem=WEBSOCKET_TOOLS)
        if not self.runs_models:
            return found
        if header is not None and has_header(head.headers, header):
            found = self._with_header(found, single_value(head.headers, header), header)
        elif head.has_body and not self.reads_model:
            found = replace(found, model_problem=no_place(header))
        return replace(found, model_problem=WEBSOCKET_MODELS) if head.is_websocket else found

    def _without_tools(self, found: Invocation) -> Invocation:
        # Most requests have the same cached result as the one before, and `replace` is slow.
        last = self._last_without_tools
        if last[0] is not found:
            last = self._last_without_tools = (found, replace(found, call_problem=NO_TOOLS))
        return last[1]

    def may_hide_further(self, head: RequestHead, found: Invocation) -> bool:
        """Return whether a request may name models besides its main one that were not read."""
        if not found.is_unreadable:
            return False
        # Sources outside of protobuf always count, because a service may ignore the Content-Type.
        method = self.grpc_methods.get(head.path)
        in_method = method is not None and any(one.means == "further" for one in method.sources)
        return self._has_further or in_method

    def has_conflict(self, head: RequestHead, header: bytes | None) -> bool:
        """Return whether a header that the policy would believe contradicts the body."""
        if header is None or self.lists_sources or head.invocation is None:
            return False
        in_header, in_body = single_value(head.headers, header), self._stored(head).models
        return in_header is not None and bool(in_body) and in_body != (in_header,)

    def _stored(self, head: RequestHead) -> Invocation:
        found = head.invocation
        if found is not None and (
            found.read_by is self._declared or found.read_by == self._declared
        ):
            return found
        if head.is_grpc and head.target in self.grpc_methods:
            return self.unknown(NOT_READ if self.message_reader(head) else NOT_GRPC)
        if head.has_body and self.max_bytes and not head.is_grpc:
            return self.unknown(NOT_READ)
        return self.combine(head, (), is_form=False)

    def _with_header(self, found: Invocation, value: bytes | None, header: bytes) -> Invocation:
        if value is None:
            kept = found.models if self.lists_sources else ()
            return replace(found, models=kept, model_problem=unclear_header(header))
        if found.model_problem:
            return found
        if not found.models:
            return found if self.lists_sources else replace(found, models=(value,))
        if self.spelling.normal(value) == self.spelling.normal(found.models[0]):
            return found
        kept = found.models if self.lists_sources else ()
        return replace(found, models=kept, model_problem=TWO_MODELS)


class BodyReader:
    """Reads one body while it arrives.

    Attributes:
        problem: Why the body can't be read, or an empty string. It may be set before the body ends.
        is_refused: Whether the headers alone make the body unreadable.
    """

    __slots__ = (
        "_backlog",
        "_decompressor",
        "_head",
        "_scanner",
        "_sources",
        "is_refused",
        "problem",
    )

    def __init__(self, sources: Sources, head: RequestHead) -> None:
        self._sources = sources
        self._head = head
        self._scanner: _Scanner | None = None
        self._decompressor: Decompressor | None = None
        self._backlog: Iterator[bytes] | None = None  # what has not been decompressed yet
        self.problem = ""
        self.is_refused = False

    def start(self, scanner: _Scanner, decompressor: Decompressor | None) -> None:
        """Set how the body is read."""
        self._scanner, self._decompressor = scanner, decompressor

    def feed(self, data: bytes) -> None:
        """Process the next piece of the body."""
        is_left = self.feed_turn(data)
        while is_left:
            is_left = self.feed_turn(b"")

    def feed_turn(self, data: bytes) -> bool:
        """Like `feed`, but stop after one piece of decompressed data. Return whether work is left.

        If so, the caller must call this again without data, and can do other work in between.
        """
        if self._scanner is None:
            return False
        try:
            if self._decompressor is None:
                self._scanner.feed(data)
                return False
            assert self._backlog is None or not data
            self._backlog = self._backlog or self._decompressor.feed(data)
            for piece in self._backlog:
                self._scanner.feed(piece)
                if len(piece) == PIECE_MAX_BYTES:  # only the last one is shorter
                    return True
        except UnreadableError as error:
            self._scanner, self._decompressor, self.problem = None, None, str(error)
        self._backlog = None
        return False

    def end(self, problem: str = "") -> Invocation:
        """Return the result, after the end of the body or after a problem of the caller."""
        if problem := self.problem or problem:
            self._backlog = self._decompressor = None  # frees the window of zstd
            return self._sources.unknown(problem)
        assert self._backlog is None
        try:
            if self._decompressor is not None:
                self._decompressor.end()
            items = () if self._scanner is None else self._scanner.end()
        except UnreadableError as error:
            return self._sources.unknown(str(error))
        return self._sources.combine(
            self._head, items, is_form=isinstance(self._scanner, FormScanner)
        )


def no_place(header: bytes | None) -> str:
    """Return the problem of a request that names no model where a policy without sources looks."""
    if header is not None:
        return f"there is no header {header.decode()}"
    return "neither the policy nor the route table says where a request names its model"


def _content_lines(headers: tuple[Header, ...]) -> list[Header]:
    return [line for line in headers if line[0] in _CONTENT_NAMES]


def _has_grpc_type(headers: tuple[Header, ...]) -> bool:
    return any(b"application/grpc" in value.lower() for _, value in _content_lines(headers))


def _is_utf8(content_type: bytes) -> bool:
    return content_type.lower().replace(b" ", b"").partition(b";")[2] == b"charset=utf-8"


def _header_problem(headers: tuple[Header, ...], calls: tuple[Call, ...]) -> str:
    """Return the problem if the headers in which MCP repeats method and tool say something else."""
    for name, values in (
        (b"mcp-method", {call.method for call in calls}),
        (b"mcp-name", {call.tool for call in calls if call.tool}),
    ):
        if values and has_header(headers, name) and values != {single_value(headers, name)}:
            return f"the header {name.decode()} does not agree with the body"
    return ""
