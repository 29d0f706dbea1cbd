"""Write the configuration files of a fleet on this machine."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from sidecar.deployment.local_fleet.processes import HOST
from sidecar.deployment.scaffold import specs
from sidecar.runtime.config.sections import Address

API = "epochgate.io/v1alpha1"
DRIFT = "2000ppm"
SERVICE = "model"
Spec = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class Timing:
    """Time limits of a fleet in milliseconds; 0 leaves the default of the configuration.

    Attributes:
        ttl: Life of a lease.
        skew: Largest difference between two clocks.
        interval: Time from one beat of the authority to the next.
        publish: Time limit of the authority for writing to a peer.
        poll: Time from one read of the peers to the next.
        timeout: Time limit of the sidecar for reading a peer.
    """

    ttl: int = 4000
    skew: int = 500
    interval: int = 0
    publish: int = 0
    poll: int = 0
    timeout: int = 0

    @property
    def beat(self) -> dict[str, str]:
        """The section `beat` of an authority."""
        return self._section("ttl", "interval", "publish")

    @property
    def sync(self) -> dict[str, str]:
        """The time limits in the section `sync` of a sidecar."""
        return {**self._section("ttl", "skew", "poll", "timeout"), "drift": DRIFT}

    @property
    def trust_options(self) -> tuple[str, ...]:
        """The options of `trust init` that permit these time limits."""
        limits = ("--ttl-max", f"{self.ttl}ms", "--skew-max", f"{self.skew}ms")
        return (*limits, "--drift", DRIFT)

    def _section(self, *names: str) -> dict[str, str]:
        return {name: f"{value}ms" for name in names if (value := getattr(self, name))}


def authority_spec(
    name: str, peers: Sequence[Spec], timing: Timing, changes: Spec | None = None
) -> dict[str, Any]:
    """Return the `spec` of an authority.

    Args:
        name: Name of its state folder.
        peers: Peers as the configuration names them.
        timing: Time limits.
        changes: Values to add or replace, in nested sections.
    """
    spec = {
        "trust": {"file": "trust/trust.json"},
        "state": {"dir": name},
        "keys": {"beat": "trust/keys/beat-1.key"},
        "peers": list(peers),
        "beat": timing.beat,
        "listen": {"status": f"{HOST}:0"},
    }
    return merge(spec, changes or {})


def sidecar_spec(
    name: str, peers: Sequence[Spec], timing: Timing, changes: Spec | None = None
) -> dict[str, Any]:
    """Return the `spec` of a sidecar; the arguments are those of `authority_spec`."""
    spec = {
        "service": SERVICE,
        "region": "here",
        "trust": {"file": "trust/trust.json"},
        "state": {"dir": name},
        "listen": {"inbound": f"{HOST}:0", "status": f"{HOST}:0"},
        "sync": {"peers": list(peers), "quorum": len(peers) // 2 + 1, **timing.sync},
        "drain": {"delay": "0ms", "timeout": "5s"},
    }
    return merge(spec, changes or {})


def console_spec(
    name: str, peers: Sequence[Spec], authorities: Sequence[str], logs: Sequence[str]
) -> dict[str, Any]:
    """Return the `spec` of a console on a free port; `name` is that of its state folder."""
    spec = specs.console(peers, authorities, logs, Address(HOST, 0), ["authority"])
    return merge(spec, {"trust": {"file": "trust/trust.json"}, "state": {"dir": name}})


def merge(spec: Spec, changes: Spec) -> dict[str, Any]:
    """Return `spec` with the values of `changes`; sections are merged, other values replaced."""
    merged = dict(spec)
    for key, value in changes.items():
        old = merged.get(key)
        if isinstance(old, Mapping) and isinstance(value, Mapping):
            merged[key] = merge(old, value)
        else:
            merged[key] = value
    return merged


def write(file: Path, kind: str, name: str, spec: Spec) -> None:
    """Write a manifest."""
    file.write_text(manifest(kind, name, spec))


def manifest(kind: str, name: str, spec: Spec) -> str:
    """Return the text of a manifest."""
    document = {"apiVersion": API, "kind": kind, "metadata": {"name": name}, "spec": dict(spec)}
    return dump(document)


def dump(document: Spec) -> str:
    """Return YAML in which each innermost section has one line."""
    return yaml.dump(document, Dumper=_Dumper, sort_keys=False, default_flow_style=None, width=160)


class _Dumper(yaml.SafeDumper):
    """Write repeated values in full: the product's reader refuses YAML aliases."""

    def ignore_aliases(self, _data: object) -> bool:
        return True
