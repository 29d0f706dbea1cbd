"""Find the configurations of proxies among files and Kubernetes objects, and check them."""

import re
from collections.abc import Iterable, Iterator

from sidecar.deployment.finding import Finding
from sidecar.deployment.inventory import Inventory
from sidecar.deployment.proxy_checks import caddy, documents, envoy, gateways, istio, nginx, traefik
from sidecar.deployment.proxy_checks.documents import LiteralText, Node, Text
from sidecar.deployment.proxy_checks.review import Review

# Texts without one of these words are not parsed as documents, which saves time in a cluster.
_RELEVANT = re.compile(
    r"auth|routers|entry_?points|(ingress|http|grpc)route|load_?assignment|per_?filter|middleware"
    r"|location|reverse_proxy|servers_?transport",
    re.IGNORECASE,
)
_SWITCH = re.compile(
    r"""^[^#\n]*?\b(failure_?mode_?allow|fail_?open|shadow_?mode)["']?\s*[:=]\s*["']?true""",
    re.IGNORECASE | re.MULTILINE,
)
# Manuals and programs quote configurations, but no proxy reads them.
_PROSE = (".md", ".rst", ".adoc", ".html", ".py", ".go", ".js", ".ts", ".sh", ".patch", ".diff")
# A cluster has many of these, or large ones, and they configure no proxy.
_OTHER_KINDS = ("Pod", "ReplicaSet", "Job", "Service", "CustomResourceDefinition")
NESTING_MAX = 3


def proxies(inventory: Inventory) -> list[Finding]:
    """Proxies that ask the gate forward nothing without its permit."""
    found = _Collection()
    for text in inventory.texts:
        # The entries of ConfigMaps are found again below, with their line numbers.
        if not text.origin.endswith(f", key {text.name}"):
            found.add_text(Text(text.origin, text.origin, text.content), NESTING_MAX)
    for live in inventory.documents:
        if live.is_live:
            found.add_document(Node(live.value, Text(live.origin, live.origin, "")), NESTING_MAX)
    review = Review(_gate_ports(found.documents))
    istio_asks = istio.check(found.documents, review)
    envoy.check(found.documents, review, istio_asks=istio_asks)
    gateways.check(found.documents, review)
    traefik.check(found.documents, review)
    nginx.check(found.texts, review)
    caddy.check(found.texts, found.documents, review)
    for unparsed in found.unparsed:
        _check_unparsed(unparsed, review)
    return review.findings()


class _Collection:
    """All documents, and all other texts, including those inside documents."""

    def __init__(self) -> None:
        self.documents: list[Node] = []
        self.texts: list[Text] = []
        self.unparsed: list[Text] = []

    def add_text(self, text: Text, nesting: int) -> None:
        if text.file.endswith(_PROSE):
            return
        if not _RELEVANT.search(text.content):
            self.texts.append(text)  # nginx may include it
            return
        parsed = documents.parse(text)
        if parsed is None:
            self.unparsed.append(text)
        # A short file of nginx or Caddy can happen to be valid YAML.
        if parsed is None or re.search(r"(\.conf|caddyfile)$", text.file, re.IGNORECASE):
            self.texts.append(text)
        for document in parsed or []:
            self.add_document(document, nesting)

    def add_document(self, document: Node, nesting: int) -> None:
        is_list = document.get("kind").text.endswith("List")
        items = document.get("items") if is_list else document
        for item in items.children() if isinstance(items.value, list) else [document]:
            if item.get("kind").text in _OTHER_KINDS:
                continue
            self.documents.append(item)
            for text in _embedded_texts(item) if nesting else ():
                self.add_text(text, nesting - 1)


def _embedded_texts(document: Node) -> Iterator[Text]:
    """Yield the strings that can be files, such as the values of a ConfigMap."""
    for node in document.walk():
        is_file = "\n" in node.text or "{" in node.text or "." in node.key
        if not node.text or not is_file or node.key.endswith("/last-applied-configuration"):
            continue
        file = f"{node.source.file}/{node.key}"
        if isinstance(node.value, LiteralText):
            yield Text(node.source.name, file, node.text, node.source.offset + node.line)
        else:
            yield Text(f"{node.place}: {node.key}" if node.line else node.place, file, node.text)


def _gate_ports(found: Iterable[Node]) -> Iterator[str]:
    """Yield the ports of `listen.authz` in the configurations of sidecars."""
    for document in found:
        for address in document.get("spec", "listen", "authz").children():
            port = address.text.rpartition(":")[2]
            if port.isdecimal() and port != "0":
                yield port


def _check_unparsed(text: Text, review: Review) -> None:
    """Search a text that is no valid document, such as a template of Helm, for the switches."""
    if not review.names_gate(text.content):
        return
    for switch in _SWITCH.finditer(text.content):
        line = text.offset + text.content.count("\n", 0, switch.start()) + 1
        review.fail(
            f"{text.name}:{line}",
            f"{switch[1]} is true, so the proxy forwards requests without a permit",
            f"Set {switch[1]} to false.",
        )
