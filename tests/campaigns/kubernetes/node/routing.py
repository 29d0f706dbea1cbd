"""From the objects of the cluster to Services, host names and the rules of NetworkPolicies."""


def _slices_of(service, slices):
    where = service["metadata"]
    return [
        one
        for one in slices
        if one["metadata"]["namespace"] == where["namespace"]
        and one["metadata"].get("labels", {}).get("kubernetes.io/service-name") == where["name"]
    ]


def _usable(endpoints):
    """Return the ready endpoints. If there are none, kube-proxy uses those that are ending."""
    ready = [one for one in endpoints if one["conditions"].get("ready")]
    return ready or [one for one in endpoints if one["conditions"].get("serving")]


def services_table(services, slices):
    """Return the addresses and ports of pods for each address and port of a Service."""
    table = {}
    for service in services:
        if service["spec"].get("clusterIP", "None") == "None":
            continue
        for port in service["spec"]["ports"]:
            endpoints = [
                endpoint | {"port": target["port"]}
                for one in _slices_of(service, slices)
                for target in one.get("ports") or ()
                if target.get("name", "") == port.get("name", "")
                for endpoint in one.get("endpoints") or ()
            ]
            targets = sorted((one["addresses"][0], one["port"]) for one in _usable(endpoints))
            table[service["spec"]["clusterIP"], port["port"]] = targets
    return table


def hosts_file(pod, services, slices):
    """Return an /etc/hosts with the names that the DNS of a cluster would answer for this pod."""
    lines = ["127.0.0.1 localhost", "::1 localhost", f"{pod.address} {pod.name}"]
    for service in services:
        name, namespace = service["metadata"]["name"], service["metadata"]["namespace"]
        entries = [(service["spec"].get("clusterIP"), name)]
        if entries[0][0] == "None":
            endpoints = [e for s in _slices_of(service, slices) for e in s.get("endpoints") or ()]
            ready = [one for one in endpoints if one["conditions"].get("ready")]
            entries = [(one["addresses"][0], name) for one in ready]
            entries += [
                (e["addresses"][0], f"{e['hostname']}.{name}") for e in ready if "hostname" in e
            ]
        for address, short in entries:
            endings = ("", ".svc", ".svc.cluster.local", ".svc.cluster.local.")
            names = [f"{short}.{namespace}{ending}" for ending in endings]
            lines.append(" ".join([address, *names, *[short] * (namespace == pod.namespace)]))
    return "\n".join(lines) + "\n"


def selects(selector, labels):
    for term in selector.get("matchExpressions", ()):
        found = labels.get(term["key"]) in term["values"] if "values" in term else None
        found = term["key"] in labels if found is None else found
        if found != (term["operator"] in {"In", "Exists"}):
            return False
    return selector.get("matchLabels", {}).items() <= labels.items()


def _addresses(peer, policy, pods, namespaces):
    if "ipBlock" in peer:
        return [peer["ipBlock"]["cidr"]]
    return [
        pod.address
        for pod in pods
        if selects(peer.get("podSelector", {}), pod.labels)
        and (
            selects(peer["namespaceSelector"], namespaces.get(pod.namespace, {}))
            if "namespaceSelector" in peer
            else pod.namespace == policy["metadata"]["namespace"]
        )
    ]


def _port_matches(rule, pods):
    """Return a match for each port of a rule. `pods` are those that may define named ports."""
    matches = []
    for port in rule.get("ports", ()):
        protocol, number = port["protocol"].lower(), port.get("port")
        if isinstance(number, str):
            matches += [
                f"ip daddr {pod.address} {protocol} dport {one['containerPort']}"
                for pod in pods
                for container in pod.containers
                for one in container.spec.get("ports", ())
                if one.get("name") == number
            ]
        else:
            last = port.get("endPort", number)
            ports = "1-65535" if number is None else f"{number}-{last}" if last > number else number
            matches.append(f"{protocol} dport {ports}")
    return matches if rule.get("ports") else [""]


def filters(policies, pods, namespaces):
    """Return the nftables rules of the NetworkPolicies. `namespaces` has the labels of each."""
    result = {}
    for side, own, other, key in (
        ("Ingress", "daddr", "saddr", "from"),
        ("Egress", "saddr", "daddr", "to"),
    ):
        accepts, isolated = [], set()
        for policy in (one for one in policies if side in one["spec"]["policyTypes"]):
            chosen = _addresses({"podSelector": policy["spec"]["podSelector"]}, policy, pods, {})
            isolated.update(chosen)
            for rule in policy["spec"].get(side.lower(), ()):
                peers = rule.get(key) or [{"ipBlock": {"cidr": "0.0.0.0/0"}}]
                accepts += [
                    f"ip {own} {address} ip {other} {peer_address} {port} accept"
                    for address in chosen
                    for peer in peers
                    for peer_address in _addresses(peer, policy, pods, namespaces)
                    for port in _port_matches(rule, pods)
                    if ":" not in peer_address
                ]
        result[side] = accepts + [f"ip {own} {address} drop" for address in sorted(isolated)]
    return result
