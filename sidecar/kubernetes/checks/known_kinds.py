"""The kinds of objects that the checks understand. Any other kind may start a pod."""

from sidecar.deployment.inventory import Document, text_at

# These start nothing and route nothing. None stands for all kinds of an API group.
_INERT: dict[str, tuple[str, ...] | None] = {
    "": (
        "Namespace",
        "ConfigMap",
        "Secret",
        "ServiceAccount",
        "PersistentVolume",
        "PersistentVolumeClaim",
        "ResourceQuota",
        "LimitRange",
    ),
    "admissionregistration.k8s.io": (
        "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding",
        "ValidatingWebhookConfiguration",
    ),
    "apiextensions.k8s.io": None,
    "autoscaling": None,
    "policy": None,
    "rbac.authorization.k8s.io": None,
    "scheduling.k8s.io": None,
    "storage.k8s.io": None,
    "networking.k8s.io": ("NetworkPolicy", "IngressClass"),
    "monitoring.coreos.com": ("ServiceMonitor", "PodMonitor", "PrometheusRule"),
    # The pods of an issuer answer only its challenges, and `certificates.py` judges these.
    "cert-manager.io": ("Certificate", "Issuer", "ClusterIssuer"),
    "bitnami.com": ("SealedSecret",),
    "external-secrets.io": ("ExternalSecret", "SecretStore", "ClusterSecretStore"),
    # Only an InferenceService that uses a runtime starts pods.
    "serving.kserve.io": ("ServingRuntime", "ClusterServingRuntime"),
    "epochgate.io": None,
}
# The check `proxies` judges these.
_OF_PROXIES: dict[str, tuple[str, ...] | None] = {
    "networking.k8s.io": ("Ingress",),
    "gateway.networking.k8s.io": None,
    "gateway.envoyproxy.io": None,
    "networking.istio.io": None,
    "security.istio.io": None,
    "install.istio.io": None,
    "traefik.io": None,
    "traefik.containo.us": None,
}
_INJECTORS = {
    "MutatingWebhookConfiguration": "epochgate-injector",
    "MutatingAdmissionPolicy": "epochgate-injection",
    "MutatingAdmissionPolicyBinding": "epochgate-injection",
}


def group_of(document: Document) -> str:
    """Return the API group of an object, which is empty for pods and Services."""
    return text_at(document.value, "apiVersion").rpartition("/")[0]


def has_no_pods(document: Document) -> bool:
    """Return whether an object is known to start no pod and to change none."""
    kind, group = document.kind, group_of(document)
    if (group, kind) == ("", "Service") or _INJECTORS.get(kind) == document.name:
        return True
    return any(
        group in table and kind in (table[group] or (kind,)) for table in (_INERT, _OF_PROXIES)
    )
