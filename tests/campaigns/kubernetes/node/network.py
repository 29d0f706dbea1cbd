"""The network of the node: a namespace that routes between the namespaces of the pods.

Nothing in it leads to the machine's own network. As with kube-proxy, the kernel translates the
address of a Service for each new connection, and connections that exist stay with their pod.
"""

import http.client
import itertools
import os
import subprocess
from pathlib import Path

from tests.campaigns.kubernetes.control_plane import SERVICE_NETWORK
from tests.support import programs
from tests.system.integration.namespaces import Namespace, NotPermittedError

_TABLE = """
table ip node
delete table ip node
table ip node {{
  chain services {{
    {services}
  }}
  chain prerouting {{ type nat hook prerouting priority -100; jump services; }}
  chain output {{ type nat hook output priority -100; jump services; }}
  chain no-endpoints {{ ip daddr {network} meta l4proto tcp reject with tcp reset; }}
  chain from-node {{ type filter hook output priority 0; jump no-endpoints; }}
  chain from-pods {{ type filter hook forward priority 0; jump no-endpoints; }}
  chain Ingress {{
    type filter hook forward priority 1; ct state established,related accept
    {Ingress}
  }}
  chain Egress {{
    type filter hook forward priority 2; ct state established,related accept
    {Egress}
  }}
}}
"""


def _run(namespace, program, text):
    command = [programs.require(program), "-f" if program == "nft" else "-batch", "-"]
    with namespace.inside():
        done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if done.returncode:
        raise NotPermittedError(f"{program}: {done.stderr.strip()}")


class Network:
    ADDRESS = "10.244.0.1"

    def __init__(self):
        self.namespace = Namespace()
        self._attached, self._numbers, self._rules = {}, itertools.count(2), None
        try:
            # The route for Services needs a device. Nothing is sent there, see `no-endpoints`.
            self._ip(
                "link set lo up", f"address add {self.ADDRESS}/32 dev lo",
                "link add services type veth peer name nowhere", "link set services up",
                "link set nowhere up", f"route add {SERVICE_NETWORK} dev services",
            )  # fmt: skip
            with self.namespace.inside():
                Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
            self.program({("10.96.0.2", 1): [(self.ADDRESS, 1), (self.ADDRESS, 2)]}, {})
        except BaseException:
            self.close()
            raise

    def _ip(self, *lines):
        _run(self.namespace, "ip", "\n".join(lines))

    def attach(self, link):
        """Return a new address and its namespace. Other processes find the namespace at `link`."""
        number, namespace = next(self._numbers), Namespace()
        address, device = f"10.244.{number // 256}.{number % 256}", f"pod{number}"
        self._attached[address] = (namespace, device, link)
        link.symlink_to(f"/proc/{os.getpid()}/fd/{namespace.fd}")
        self._ip(
            f"link add {device} type veth peer name eth0 netns {link}",
            f"link set {device} up",
            f"route add {address} dev {device} src {self.ADDRESS}",
        )
        lines = (
            "link set lo up", "link set eth0 up", f"address add {address}/32 dev eth0",
            f"route add default via {self.ADDRESS} dev eth0 onlink",
        )  # fmt: skip
        _run(namespace, "ip", "\n".join(lines))
        return address, namespace

    def detach(self, address):
        namespace, device, link = self._attached.pop(address)
        link.unlink()
        self._ip(f"link delete {device}")
        namespace.close()

    def program(self, services, filters):
        """Replace all rules at once.

        `services` has the endpoints for each address and port. `filters` has the rules of
        NetworkPolicies under `Ingress` and `Egress`.
        """
        lines = []
        for (address, port), endpoints in sorted(services.items()):
            for index, (host, target) in enumerate(endpoints):
                left = len(endpoints) - index
                turn = f"numgen inc mod {left} == 0" if left > 1 else ""
                lines.append(f"ip daddr {address} tcp dport {port} {turn} dnat to {host}:{target}")
        rules = _TABLE.format(
            network=SERVICE_NETWORK,
            services="\n".join(lines),
            **{side: "\n".join(filters.get(side, ())) for side in ("Ingress", "Egress")},
        )
        if rules != self._rules:
            _run(self.namespace, "nft", rules)
            self._rules = rules

    def connect(self, host, port, timeout=30):
        """Return an HTTP connection from the node, which never connects again by itself."""
        connection = http.client.HTTPConnection(host, port, timeout=timeout)
        connection.auto_open = False
        with self.namespace.inside():
            connection.connect()
        return connection

    def close(self):
        self.namespace.close()
