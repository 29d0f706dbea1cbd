"""Check Caddy's `forward_auth`, in a Caddyfile or in JSON.

`forward_auth` is short for a `reverse_proxy` whose `handle_response` goes on to the next handler
after a status 2xx. JSON is translated into the directives of that long form.

Source: the documentation of the directives forward_auth, reverse_proxy, route and handle_errors.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from sidecar.deployment.proxy_checks.directives import Directive, parse_caddyfile
from sidecar.deployment.proxy_checks.documents import Node, Text
from sidecar.deployment.proxy_checks.forms import Keys, Names
from sidecar.deployment.proxy_checks.review import USE_EXEMPT, Review, address_of

ENDS_REQUEST = ("respond", "error", "abort", "redir", "copy_response", "static_response")
IMPORTS_MAX = 200
SECTIONS = ("site", "route", "handle", "handle_path", "handle_errors")
# After a question, these give the service another request than the gate has seen.
REWRITES = ("method", "rewrite", "uri", "try_files", "handle_path")
FORWARDERS = ("invoke", "handle", "handle_path", "route", "reverse_proxy")
# Caddy sorts the directives of a section like this. Those that nobody needs here are left out.
ORDER = (
    "map",
    "vars",
    "root",
    "header",
    "request_body",
    "redir",
    "method",
    "rewrite",
    "uri",
    "try_files",
    "basicauth",
    "basic_auth",
    "forward_auth",
    "request_header",
    "encode",
    "templates",
    "invoke",
    "handle",
    "handle_path",
    "route",
    "respond",
    "reverse_proxy",
    "file_server",
)
HARMLESS = Names(
    f"{' '.join(ENDS_REQUEST)} @* bind tls log log_* skip_log tracing metrics map vars root header "
    "headers request_header request_body encode basicauth basic_auth authentication file_server "
    "copy_response_headers"
)
OPTIONS = Names(
    "order admin debug log metrics persist_config storage grace_period shutdown_delay default_bind "
    "http_port https_port auto_https email acme_* default_sni key_type local_certs ocsp_stapling "
    "on_demand_tls pki skip_install_trust"
)
SERVER_OPTIONS = Names(
    "name protocols timeouts metrics max_header_size strict_sni_host keepalive_* enable_full_duplex"
)
_BALANCING = (
    "to transport header_up header_down flush_interval lb_* load_balancing health_* fail_duration "
    "max_fails unhealthy_* *_buffers stream_* response_header_timeout"
)
OF_FORWARD = Names(f"{_BALANCING} trusted_proxies")
OF_QUESTION = Names(f"{_BALANCING} @* uri rewrite method copy_headers handle_response")
# The headers that describe the request, each with the placeholders that a client cannot falsify.
QUESTION = {
    "x-forwarded-method": ("{method}", "{http.request.method}"),
    "x-forwarded-uri": ("{uri}", "{http.request.uri}"),
    "x-forwarded-host": ("{host}", "{hostport}", "{http.request.host}", "{http.request.hostport}"),
}
JSON = Keys(
    "admin logging storage",
    apps=Keys("tls pki", http=Keys("servers http_port https_port grace_period metrics")),
)
JSON_SERVER = Keys(
    "listen routes errors logs metrics protocols automatic_https tls_connection_policies "
    "strict_sni_host max_header_bytes *_timeout"
)
_STATEMENT = re.compile(r"^[ \t]*(forward_auth|reverse_proxy)\s", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class _Forward:
    """A `reverse_proxy` to a service.

    Attributes:
        directive: The directive.
        questions: The questions to the gate that come before it.
        is_error_route: Whether it is inside `handle_errors`.
    """

    directive: Directive
    questions: tuple[Directive, ...]
    is_error_route: bool


def check(texts: Sequence[Text], documents: Sequence[Node], review: Review) -> None:
    """Check each Caddyfile and each configuration in JSON."""
    files = {
        text: parse_caddyfile(text)
        for text in texts
        if _STATEMENT.search(text.content) and not text.file.endswith((".yaml", ".yml"))
    }
    snippets = {
        child.name[1:-1]: child.children
        for root in files.values()
        for child in (root.children if root else [])
        if child.name.startswith("(")
    }
    for text, root in files.items():
        if root is None:
            if review.names_gate(text.content):
                review.unreadable(text)
            continue
        root.children = [child for child in root.children if not child.name.startswith("(")]
        _Configuration(_with_sites(_with_imports(root, snippets)), review).check()
    for document in documents:
        if servers := document.get("apps", "http", "servers").children():
            sites = [_from_server(server) for server in servers]
            if _Configuration(Directive("", [], document.place, sites), review).check():
                review.understand(document, JSON)
                for server in servers:
                    review.understand(server, JSON_SERVER)


def _with_sites(root: Directive) -> Directive:
    """Return a Caddyfile in which each site has the name `site`, also one without braces."""
    children: list[Directive] = []
    for index, child in enumerate(root.children):
        if child.name in ("", "import"):
            children.append(child)
        elif child.children:
            children.append(replace(child, name="site"))
        elif not str(child).endswith(","):  # after a comma, the addresses go on in the next line
            children.append(Directive("site", [], child.place, root.children[index + 1 :]))
            break
    return replace(root, children=children)


def _with_imports(root: Directive, snippets: Mapping[str, list[Directive]]) -> Directive:
    """Return a Caddyfile in which each `import` of a snippet is replaced by it."""
    budget = iter(range(IMPORTS_MAX))

    def expand(directives: Sequence[Directive]) -> Iterator[Directive]:
        for directive in directives:
            name = "".join(directive.arguments[:1])
            if directive.name == "import" and name in snippets and next(budget, None) is not None:
                yield from expand(snippets[name])
            else:
                yield replace(directive, children=list(expand(directive.children)))

    return replace(root, children=list(expand(root.children)))


class _Configuration:
    def __init__(self, root: Directive, review: Review) -> None:
        self._root = root
        self._review = review

    def check(self) -> bool:
        """Check the configuration, and return whether it asks the gate."""
        questions = [found for found in self._root.walk() if self._is_question(found)]
        if not questions:
            return False
        for question in questions:
            self._review.note_asker(question.place, "Caddy")
            self._check_question(question)
        self._check_options()
        forwards = list(self._forwards(self._root, (), is_error_route=False))
        gated = [forward for forward in forwards if forward.questions]
        services = {address for forward in gated for address in _upstreams(forward.directive)}
        for forward in forwards:
            self._check_forward(forward, services)
        if not forwards:
            self._review.missing(questions[0].place, "a reverse_proxy after this question")
        return True

    def _understand(self, directives: Sequence[Directive], names: Names) -> None:
        for directive in directives:
            if directive.name == "import":
                self._review.cannot_tell(
                    directive.place,
                    f"`{directive}` names no snippet of the input",
                    "Check the output of `caddy adapt`, which contains all imported files.",
                )
            elif directive.name not in names:
                self._review.unknown(directive.place, f"`{directive.name}` in this place")

    def _is_question(self, directive: Directive) -> bool:
        paths = " ".join(map(str, directive.named("uri", "rewrite")))
        if directive.name == "reverse_proxy":
            return "/authz/forwarded" in paths
        words = " ".join([paths, *_upstreams(directive)])
        return directive.name == "forward_auth" and self._review.names_gate(words)

    def _forwards(
        self, section: Directive, before: tuple[Directive, ...], *, is_error_route: bool
    ) -> Iterator[_Forward]:
        """Yield the forwards of a section. Only `route` runs its directives as they are written."""
        outer = before
        if section.name != "route":
            before += tuple(one for one in section.named("forward_auth") if self._is_question(one))
        for child in section.children:
            if self._is_question(child):
                before += (child,)
                for answer in child.named("handle_response"):
                    yield from self._forwards(answer, before, is_error_route=is_error_route)
                continue
            is_late = bool(before if section.name == "route" or child.children else outer)
            if child.name in REWRITES and is_late:
                self._review.cannot_tell(
                    child.place,
                    f"`{child.name}` changes the request after the gate has seen it",
                    "Change the request before forward_auth, or remove this directive.",
                )
            if child.name == "reverse_proxy":
                self._understand(child.children, OF_FORWARD)
                yield _Forward(child, before, is_error_route)
            elif child.name == "handle_errors":
                yield from self._forwards(child, (), is_error_route=True)
            elif child.name in SECTIONS:
                yield from self._forwards(child, before, is_error_route=is_error_route)
            elif child.name or section is not self._root:
                self._check_other(child)

    def _check_other(self, directive: Directive) -> None:
        if directive.name == "forward_auth":  # it asks another service
            self._understand(directive.children, Names(f"{_BALANCING} uri copy_headers"))
        elif directive.name not in REWRITES:
            self._understand([directive], HARMLESS)

    def _check_forward(self, forward: _Forward, services: set[str]) -> None:
        directive = forward.directive
        if any(_matcher(one) in ("", _matcher(directive)) for one in forward.questions):
            return
        for question in forward.questions:
            self._review.fail(
                question.place,
                f"Caddy asks the gate only about requests that match {_matcher(question)}, and "
                "forwards the others",
                f"Remove the matcher {_matcher(question)}. {USE_EXEMPT}",
            )
        if forward.questions:
            return
        if services and not services & set(_upstreams(directive)):
            self._review.tell_apart(directive.place, _upstreams(directive), services)
            return
        if forward.is_error_route:
            self._review.fail(
                directive.place,
                "handle_errors forwards requests to the service while the gate is down or slow",
                "Answer with `respond 503` instead of reverse_proxy.",
            )
        else:
            self._review.fail(
                directive.place,
                f"`{directive}` forwards requests without asking the gate first",
                f"Put forward_auth before it, in the same section. {USE_EXEMPT}",
            )

    def _check_options(self) -> None:
        order = list(ORDER)
        for option in (one for options in self._root.named("") for one in options.children):
            if option.name == "servers":
                self._understand(option.children, SERVER_OPTIONS)
                continue
            self._understand([option], OPTIONS)
            if option.name != "order" or "".join(option.arguments[:1]) not in order:
                continue  # a directive that is not in the list is harmless, or reported where used
            moved = _moved(order, option.arguments) or order
            before = set(moved[: moved.index("forward_auth")])
            if not before.isdisjoint(FORWARDERS):
                self._review.fail(
                    option.place,
                    f"`{option}` can make Caddy forward before it asks the gate",
                    "Remove this option.",
                )
            elif moved is order or not before >= set(REWRITES) - set(FORWARDERS):
                self._review.unknown(option.place, f"the effect of `{option}`")
            else:
                order = moved

    def _check_description(self, question: Directive) -> None:
        """Check how a question describes the request. `forward_auth` sets the headers itself."""
        self._understand(question.children, OF_QUESTION)
        for path in question.named("uri", "rewrite") or [question]:
            if path.arguments != ["/authz/forwarded"]:
                self._review.unknown(path.place, f"`{path}` as a question to the gate")
        missing = set() if question.name == "forward_auth" else set(QUESTION) - {"x-forwarded-host"}
        for header in question.named("header_up"):
            name = "".join(header.arguments[:1]).lower()
            if " ".join(header.arguments[1:]) in QUESTION.get(name, ()):
                missing.discard(name)
            elif name in QUESTION or not name[:1].isalpha():  # `+` adds, and `-` removes
                self._review.unknown(header.place, f"`{header}` in a question")
        for name in sorted(missing):
            self._review.fail(
                question.place,
                f"{name} is not {QUESTION[name][0]}, so a client can make the gate decide about "
                "another request than Caddy forwards",
                "Ask with forward_auth, which sets this header.",
            )

    def _check_question(self, question: Directive) -> None:
        self._check_description(question)
        key = "response_header_timeout"
        limits = [one for one in question.walk() if one.name in (key, "read_timeout")]
        self._review.check_timeout(
            (limits or [question])[0].place,
            limits[0].name if limits else key,
            "".join(limits[0].arguments) if limits else "",
            "without a limit",
            f"Write `{key} 500ms` in `transport http`.",
        )
        upstreams = _upstreams(question)
        if len({address.rpartition(":")[2] for address in upstreams}) > 1:
            for address in upstreams[1:]:
                if not self._review.names_gate(address):
                    self._review.fail(
                        question.place,
                        f"{address} can answer in the place of the gate",
                        "List only gates as upstreams of forward_auth.",
                    )
        self._review.check_gates(question.place, upstreams)
        for handler in question.named("handle_response", "replace_status"):
            if _passes_failures(handler, question):
                self._review.fail(
                    handler.place,
                    f"{handler.name} lets requests go on that the gate has not permitted",
                    "Remove it, or let it match only the status 200.",
                )


def _moved(order: Sequence[str], arguments: Sequence[str]) -> list[str] | None:
    """Return the order after an option `order`, or None if its position is not known."""
    name, *position = arguments
    rest = [other for other in order if other != name]
    places = {"first": 0, "last": len(rest)}
    for index, other in enumerate(rest):
        places |= {f"before {other}": index, f"after {other}": index + 1}
    place = places.get(" ".join(position))
    return None if place is None else [*rest[:place], name, *rest[place:]]


def _passes_failures(handler: Directive, question: Directive) -> bool:
    """Return whether a handler of the gate's answer lets a request go on after another status."""
    if handler.name == "replace_status":
        return "".join(handler.arguments[-1:]).startswith("2")
    words = [
        word
        for matcher in question.named(_matcher(handler))
        for part in matcher.walk()
        for word in [part.name, *part.arguments]
    ]
    statuses = [word for word in words if re.fullmatch(r"\d(\d\d|xx)?", word)]
    if statuses and all(status.startswith("2") for status in statuses):
        return False
    ends = [found for found in handler.named(*ENDS_REQUEST) if not _matcher(found)]
    return not ends or any(found.name == "reverse_proxy" for found in handler.walk())


def _matcher(directive: Directive) -> str:
    """Return the matcher of a directive, or an empty string if it applies to all requests."""
    first = "".join(directive.arguments[:1])
    return first if first.startswith(("@", "/")) and first != "/*" else ""


def _upstreams(directive: Directive) -> list[str]:
    words = [*directive.arguments, *(word for to in directive.named("to") for word in to.arguments)]
    return [address_of(word) for word in words if not word.startswith(("@", "/", "*"))]


def _from_server(server: Node) -> Directive:
    errors = Directive("handle_errors", [], server.place, [_from_routes(server.get("errors"))])
    return Directive("site", [], server.place, [_from_routes(server), errors])


def _from_routes(section: Node) -> Directive:
    """Return the `routes` of a section as a `route`. A route with a matcher is a section in it."""
    children: list[Directive] = []
    for route in section.get("routes").children():
        handlers = [found for one in route.get("handle").children() for found in _from_handler(one)]
        handlers += [
            Directive(key.key, [], key.place)
            for key in route.children()
            if key.key not in ("@id", "handle", "match", "group", "terminal")
        ]
        # Of the routes of a group, only the first that matches runs.
        is_conditional = route.get("match").is_set or route.get("group").is_set
        children += [Directive("route", [], route.place, handlers)] if is_conditional else handlers
    return Directive("route", [], section.place, children)


def _from_handler(handler: Node) -> list[Directive]:
    name = handler.get("handler").text
    if name == "subroute":
        errors = [_from_routes(handler.get("errors"))]
        return [*_from_routes(handler).children, Directive("handle_errors", [], "", errors)]
    if name != "reverse_proxy":
        return [Directive(name or "handler", [], handler.place)]
    translated = ("@id", "handler", "upstreams", "headers", "handle_response")
    children = [
        Directive(key.key, [key.get("uri").text], key.place)
        for key in handler.children()
        if key.key not in translated
    ]
    for change in handler.get("headers", "request").children():
        sign = "" if change.key == "set" else "-"
        children += [
            Directive("header_up", [sign + (one.text or one.key), one.all_text()], one.place)
            for one in change.children()
        ]
    if (timeout := handler.get("transport", "response_header_timeout")).is_set:
        unit = "ns" if isinstance(timeout.value, int) else ""
        children.append(Directive(timeout.key, [timeout.text + unit], timeout.place))
    for number, answer in enumerate(handler.get("handle_response").children()):
        statuses = [status.text for status in answer.get("match", "status_code").children()]
        routes = _from_routes(answer).children
        children.append(Directive(f"@{number}", statuses, answer.place))
        children.append(Directive("handle_response", [f"@{number}"], answer.place, routes))
    addresses = [upstream.get("dial").text for upstream in handler.get("upstreams").children()]
    return [Directive(name, addresses, handler.place, children)]
