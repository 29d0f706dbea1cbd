"""Find the certificates of cert-manager that a gated namespace keeps from being renewed.

For an HTTP-01 challenge, cert-manager starts a pod in the namespace of the Certificate. No label
of this pod names a service, so it is refused. That shows only when the certificate expires.
"""

from collections.abc import Iterator

from sidecar.deployment.finding import Finding
from sidecar.deployment.inventory import Document, Inventory, table_at, tables_at, text_at
from sidecar.kubernetes.checks import known_kinds
from sidecar.kubernetes.checks.namespaces import Namespaces

_GROUP = "cert-manager.io"
_ADVICE = "Use DNS-01, or keep the Certificate and its Ingress in a namespace that is not gated."


def findings(inventory: Inventory, namespaces: Namespaces) -> Iterator[Finding]:
    """Yield a finding for each certificate in a gated namespace that may depend on HTTP-01."""
    for document in inventory.objects("Certificate", "Ingress", "Gateway"):
        if not namespaces.get(document.namespace).is_gated or not (named := _issuer_of(document)):
            continue
        kind, name = named
        issuers = [
            one
            for one in inventory.objects(kind)
            if (known_kinds.group_of(one), one.name) == (_GROUP, name)
            and (kind == "ClusterIssuer" or one.namespace == document.namespace)
        ]
        solvers = [s for one in issuers for s in tables_at(one.value, "spec", "acme", "solvers")]
        title = document.title if document.is_live else f"{document.title} ({document.origin})"
        if any("http01" in solver for solver in solvers):
            yield Finding(
                "warning",
                f"{title} may not get its certificate renewed: the {kind} {name} uses HTTP-01, "
                "and a gated namespace refuses the pods for these challenges",
                _ADVICE,
            )
        elif not issuers:
            yield Finding(
                "skipped",
                f"{title} gets no certificate in a gated namespace if its issuer uses HTTP-01, "
                f"and the {kind} {name} was not checked",
                "Add the manifest of the issuer with --manifests.",
            )


def _issuer_of(document: Document) -> tuple[str, str] | None:
    """Return the kind and the name of the issuer that an object asks for a certificate."""
    if document.kind == "Certificate":
        if known_kinds.group_of(document) != _GROUP:
            return None
        reference = table_at(document.value, "spec", "issuerRef")
        kind, name, group = (text_at(reference, key) for key in ("kind", "name", "group"))
    else:
        annotations = table_at(document.value, "metadata", "annotations")
        keys = ("issuer-kind", "issuer", "issuer-group", "cluster-issuer")
        kind, name, group, of_cluster = (text_at(annotations, f"{_GROUP}/{key}") for key in keys)
        if of_cluster:
            return "ClusterIssuer", of_cluster
    # The issuers of other groups are separate programs, and cert-manager solves nothing for them.
    return (kind or "Issuer", name) if name and group in ("", _GROUP) else None
