"""The names under which the instances of a fleet write on one peer, and their fair order."""

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from sidecar.core.envelope import KeyId
from sidecar.core.follower.events import WriteCommand
from sidecar.core.instant import BootNs
from sidecar.core.issuer.instances.member import Life
from sidecar.core.issuer.instances.turns import in_turn
from sidecar.core.issuer.reading.batches import VALUE_MAX_BYTES
from sidecar.core.objects import fleet_leaves
from sidecar.core.peers.pod_keys import PodKeys

_ENTRY_END, _REPORT_END = str(fleet_leaves.ENTRY_BYTES - 1), str(VALUE_MAX_BYTES - 1)


@dataclass(slots=True, eq=False)
class KnownPod:
    """The name under which an instance writes on one peer.

    Attributes:
        keys: Its keys.
        key_id: ID of the key of the instance.
        life: What the entries of the instance on all peers have shown.
        entry: The latest nonce entry under this name; empty if there has been none.
        changed_at: Boot time of the read in which that entry was new.
        read_at: Boot time of the latest read of the entry.
        checked_at: The same for the report.
        is_proven: Whether a report of the instance confirmed the name when it became known.
        is_due: Whether the report has to be read, because the entry names an unknown one.
        get_entry: The command that reads the entry.
    """

    keys: PodKeys
    key_id: KeyId
    life: Life
    entry: bytes
    changed_at: BootNs
    read_at: BootNs
    checked_at: BootNs
    is_proven: bool = False
    is_due: bool = False
    get_entry: WriteCommand = field(init=False)

    def __post_init__(self) -> None:
        self.get_entry = get_entry(self.keys)


class KnownPods:
    """The known pods on one peer.

    Attributes:
        by_instance: The pods by the key of their instance, oldest first.
        by_key: The pods by the Redis key of their report.
    """

    def __init__(self) -> None:
        self.by_instance: dict[KeyId, KnownPod] = {}
        self.by_key: dict[bytes, KnownPod] = {}
        self._services: dict[str, dict[KnownPod, None]] = {}
        self._in_turn: list[KnownPod] | None = None

    def holder(self, keys: PodKeys) -> KnownPod | None:
        """Return the pod that is known under a name, or None."""
        return self.by_key.get(keys.report.encode())

    def add(self, pod: KnownPod) -> None:
        """Add a pod in place of any other with its name or its instance."""
        if (other := self.holder(pod.keys)) is not None:
            self.remove(other.key_id)
        self.remove(pod.key_id)
        self.by_instance[pod.key_id] = self.by_key[pod.keys.report.encode()] = pod
        self._services.setdefault(pod.keys.service, {})[pod] = None
        self._in_turn = None

    def remove(self, key_id: KeyId) -> None:
        """Forget the name of an instance, if it has one."""
        if (pod := self.by_instance.pop(key_id, None)) is None:
            return
        service = pod.keys.service
        del self.by_key[pod.keys.report.encode()], self._services[service][pod]
        if not self._services[service]:
            del self._services[service]
        self._in_turn = None

    def in_turn(self) -> list[KnownPod]:
        """Return the pods in turn by service, oldest first. The list must not be changed."""
        if self._in_turn is None:
            self._in_turn = in_turn(map(list, self._services.values()))
        return self._in_turn


def in_fair_order(pods: Iterable[KnownPod], read_at: Callable[[KnownPod], int]) -> list[KnownPod]:
    """Return pods in turn by service, beginning with those that were read longest ago.

    In each service, every third place goes to the pods that come first in `pods`, which have been
    known longest. So instances that one of them invents later can't use up the places of the
    service.
    """
    services: defaultdict[str, list[KnownPod]] = defaultdict(list)
    for pod in pods:
        services[pod.keys.service].append(pod)
    queues = []
    for oldest_first in services.values():
        waiting = sorted(oldest_first, key=read_at)
        mixed = in_turn((oldest_first, waiting[::2], waiting[1::2]))
        queues.append((read_at(waiting[-1]), list(dict.fromkeys(mixed))))
    return in_turn(queue for _, queue in sorted(queues, key=lambda pair: pair[0]))


def get_entry(keys: PodKeys) -> WriteCommand:
    """Return the command that reads a nonce entry, and no more if the value is longer."""
    return "GETRANGE", keys.nonce, "0", _ENTRY_END


def get_report(keys: PodKeys) -> WriteCommand:
    """Return the command that reads a report, and no more if the value is longer."""
    return "GETRANGE", keys.report, "0", _REPORT_END
