"""What the labels and annotations of a namespace demand of its pods."""

from dataclasses import dataclass, field

from sidecar.deployment.inventory import Inventory, table_at
from sidecar.kubernetes.checks.pod_fields import entries
from sidecar.kubernetes.injector import names

DEBUG_LABEL = f"{names.PREFIX}debug"
_SERVICES = f"{names.PREFIX}services"
_EXCLUSIONS = f"{names.PREFIX}allow-exclude-ports"


@dataclass(frozen=True, slots=True)
class Namespace:
    """A namespace; `is_defined` is false if neither the manifests nor the cluster have it."""

    name: str
    labels: dict[str, str] = field(default_factory=dict)
    annotations: dict[str, str] = field(default_factory=dict)
    is_defined: bool = False

    @property
    def is_gated(self) -> bool:
        """Whether its pods get the gate."""
        return self.labels.get(names.GATE_LABEL) == names.GATE_REQUIRED

    @property
    def exclusions(self) -> list[str]:
        """The ports and ranges that its pods may take away from the gate."""
        return entries(self.annotations.get(_EXCLUSIONS, ""))

    def permits_service(self, service: str) -> bool:
        """Return whether its pods may use the name of a service."""
        return service in entries(self.annotations.get(_SERVICES, service))


class Namespaces:
    """All namespaces, as they would be after the manifests are applied to the cluster."""

    def __init__(self, inventory: Inventory) -> None:
        self.defined: dict[str, Namespace] = {}
        self._assumed = {names.GATE_LABEL: names.GATE_REQUIRED} if inventory.assume_labelled else {}
        for document in sorted(inventory.objects("Namespace"), key=lambda one: not one.is_live):
            new = Namespace(document.name, is_defined=True)
            namespace = self.defined.setdefault(document.name, new)
            for key, table in (
                ("labels", namespace.labels),
                ("annotations", namespace.annotations),
            ):
                written = table_at(document.value, "metadata", key)
                table.update({str(name): str(value) for name, value in written.items()})

    def get(self, name: str) -> Namespace:
        """Return the namespace with this name, or what is assumed about it."""
        return self.defined.get(name) or Namespace(name, self._assumed)
