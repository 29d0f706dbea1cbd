"""The nftables rules of an injected pod in redirect mode, which gate all ports of the pod.

A service mesh redirects connections from outside to its proxy, which then connects to the service
from inside the pod. The kernel applies the first NAT rule that matches, in the order of the chains'
priorities, so the order in which the rules were installed does not matter:

* `direct` comes before the mesh. The kubelet reaches the status port and the agent without it.
* `arriving` comes after the mesh, and sends to the gate what the mesh has not taken.
* `proxied` comes after the mesh, and sends the connections of its proxy to the gate.
* `entering` refuses everything else from outside, except replies and ICMP.
* `answering` keeps the service from listening on a port that is not redirected because it belongs
  to the gate or to a mesh.

Other connections within the pod are not changed, because the processes of a model use them.

Source: nft(8); istio.io/latest/docs/ops/deployment/application-requirements/;
linkerd.io/2/reference/iptables/; Linkerd's chart, partials/templates/_network-validator.tpl
"""

from collections.abc import Iterable

from sidecar.kubernetes.intercept.nftables import Line, make_chain, make_port_set, subtract_ranges
from sidecar.runtime.host import pod_network
from sidecar.runtime.host.pod_network import AGENT_PORT, MESH_PORTS, MESH_USERS, STATUS_PORT

_ALL_PORTS = ((1, 65_535),)
_OUTSIDE = 'iifname != "lo"'
# Versions of nft list a comparison of several flags differently.
_SYN_ACK = "ct direction reply tcp flags syn"
# The proxy of Istio's ambient mode runs as root outside the pod. It marks its sockets in the pod,
# and Istio's rules give the second mark to replies.
_AMBIENT_MARK, _AMBIENT_REPLY_MARK = "0x00000539", "0x00000111"
_MARK = "meta mark & 0x00000fff =="
# With Linkerd's CNI plugin, an init container listens on the outbound port of the proxy as user
# 65534. It connects to an address outside, and the pod starts only if that connection comes back.
_LINKERD_VALIDATOR = f'oifname "lo" tcp sport 4140 {_SYN_ACK} ct status dnat'


def make_rules(pod: pod_network.PodNetwork, inbound_port: int, uid: int) -> tuple[Line, ...]:
    """Return the lines of the table.

    Raises:
        ValueError: No port is left to gate.
    """
    own = sorted({inbound_port, STATUS_PORT, AGENT_PORT})
    not_gated = [*pod.exclude, *((port, port) for port in (*own, *MESH_PORTS))]
    gated = subtract_ranges(_ALL_PORTS, not_gated)
    if not gated:
        raise ValueError(f"{pod_network.EXCLUDE}: must not list all ports")
    lines = make_port_set("service", gated)
    if pod.exclude:
        lines += make_port_set("excluded", subtract_ranges(pod.exclude, ()))
    lines += _redirections(inbound_port)
    lines += _filters(own, uid, has_exclusions=bool(pod.exclude))
    return tuple(lines)


def _redirections(inbound_port: int) -> list[Line]:
    # Unlike `redirect`, this keeps the address. Replies from 127.0.0.1 could not reach a proxy that
    # connects with the address of its client.
    to_gate = f"tcp dport @service dnat to :{inbound_port}"
    lines = make_chain(
        "direct",
        [
            (
                name,
                f"{_OUTSIDE} tcp dport {port} dnat to :{port}",
                "nothing: a service mesh might refuse the kubelet",
            )
            for name, port in (("status", STATUS_PORT), ("agent", AGENT_PORT))
        ],
        "type nat hook prerouting priority dstnat - 10; policy accept;",
    )
    lines += make_chain(
        "arriving",
        [
            (
                "redirect",
                f"{_OUTSIDE} fib daddr type local {to_gate}",
                "nothing: connections from outside would be refused, not redirected",
            )
        ],
        "type nat hook prerouting priority dstnat + 10; policy accept;",
    )
    lines += make_chain(
        "proxied",
        [
            (name, f'oifname "lo" {sender} {to_gate}', "connections through a service mesh")
            for name, sender in (
                ("mesh-user", f"meta skuid {_listed(MESH_USERS)}"),
                ("istio-ambient", f"{_MARK} {_AMBIENT_MARK}"),
            )
        ],
        "type nat hook output priority -50; policy accept;",
    )
    return lines


def _filters(own: list[int], uid: int, *, has_exclusions: bool) -> list[Line]:
    refused = "nothing: more would be refused"
    excluded = ("excluded", "meta l4proto { tcp, udp, sctp } th dport @excluded accept", refused)
    lines = make_chain(
        "entering",
        [
            ("inside", 'iifname "lo" accept', refused),
            ("replies", "ct direction reply accept", refused),
            ("icmp", "meta l4proto { icmp, ipv6-icmp } accept", refused),
            *([excluded] if has_exclusions else []),
            ("not-gated", "tcp dport != @service accept", refused),
            # A reset for a late packet would end the valid connection to which the packet belongs.
            ("invalid", "ct state invalid counter drop", "nothing: such packets would be refused"),
            (
                "outside",
                "meta l4proto tcp counter reject with tcp reset",
                "nothing: connections that are not redirected would time out",
            ),
            (
                "outside-other",
                "meta l4proto != tcp counter drop",
                "everything but TCP from outside, such as QUIC",
            ),
        ],
    )
    mesh = f"tcp sport {_listed(MESH_PORTS)} {_SYN_ACK}"
    lines += make_chain(
        "answering",
        [
            (
                "gate-ports",
                f"tcp sport {_listed(own)} {_SYN_ACK} meta skuid != {uid} counter drop",
                "connections to a service that takes the port of the gate",
            ),
            ("mesh-user", f"{mesh} meta skuid {_listed(MESH_USERS)} accept", refused),
            ("istio-ambient", f"{mesh} {_MARK} {_AMBIENT_MARK} accept", refused),
            ("istio-ambient-reply", f"{mesh} {_MARK} {_AMBIENT_REPLY_MARK} accept", refused),
            ("linkerd-validator", f"{_LINKERD_VALIDATOR} accept", refused),
            (
                "mesh-ports",
                f"{mesh} counter drop",
                "connections to a service that listens on a port of a service mesh",
            ),
        ],
        "type filter hook output priority filter; policy accept;",
    )
    return lines


def _listed(numbers: Iterable[int]) -> str:
    return "{ " + ", ".join(map(str, numbers)) + " }"
