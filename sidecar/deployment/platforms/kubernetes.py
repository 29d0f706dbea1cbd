"""Run a deployment in Kubernetes, with the manifests of `deploy/kubernetes` under its own names."""

import re
from typing import Any

import yaml

from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.platforms.plan import Plan, Platform, Role
from sidecar.deployment.platforms.programs import IMAGE, build_image, image_requirements
from sidecar.deployment.scaffold import accounts, keys, specs
from sidecar.runtime.host import bundled_files

_PEER_URLS = [f"redis://epochgate-peer-{number}:6379" for number in (1, 2, 3)]
_PEER_FILES = ("redis.conf", "users.acl", "render.sh")
_AUTHORITY_CONFIG = "kubernetes/config/authority.yaml"
_NEXT_DOCUMENT = "---\n"


def platform(plan: Plan) -> Platform:
    """Return the manifests, and a kustomization that turns the keys and passwords into Secrets."""
    manifests = _manifests(plan)
    files = {f"kubernetes/{name}.yaml": text for name, text in manifests.items()}
    files["kustomization.yaml"] = _kustomization(plan, list(files))
    files[_AUTHORITY_CONFIG] = _configuration(plan, plan.authorities[0])
    files |= {role.file: _configuration(plan, role) for role in plan.sidecars}
    if not plan.peers:
        files |= {f"kubernetes/config/{name}": _shipped(f"redis/{name}") for name in _PEER_FILES}
        files["kubernetes/config/users.acl"] = re.sub(
            f"^user (?={'|'.join(accounts.ACCOUNTS)})",
            f"user {accounts.username(plan.domain, '')}",
            _shipped("redis/users.acl"),
            flags=re.MULTILINE,
        )
    kubectl, first = f"kubectl -n {_namespace(plan)}", plan.services[0]
    requirements = [
        "Replace the container `model` (vLLM) in kubernetes/service-*.yaml by your own.",
        *(f"Build the image with `{command}`." for command in build_image(plan.image)),
        *image_requirements(plan.image),
        f"Make sure that the cluster can pull the image {plan.image}.",
    ]
    start = ["# Create the namespace and everything in it.", "kubectl apply -k ."]
    if not plan.peers:
        requirements.append("Make sure that the cluster has three nodes, one for each peer.")
        start.append("# Your commands reach the peers through forwarded ports.")
    for number, port in enumerate(plan.new_peer_ports, start=1):
        peer = f"statefulset/epochgate-peer-{number}"
        start.append(f"{kubectl} rollout status {peer}")
        start.append(f"{kubectl} port-forward {peer} {port}:6379 > logs/peer-{number}.log &")
    connect = [
        f"{kubectl} rollout status deployment/{first}",
        f"{kubectl} port-forward service/{first} {plan.listen.port}:80 > logs/gate.log &",
    ]
    stop = f"{kubectl} scale deployment,statefulset --all --replicas 0"
    described = {"kubernetes/": "the manifests, which kustomization.yaml lists"}
    return Platform(start, stop, files, described, connect, ["logs"], requirements, runs_here=False)


def _namespace(plan: Plan) -> str:
    return re.sub(r"[._]", "-", f"epochgate-{plan.domain}")[:63].rstrip("-")


def _shipped(name: str) -> str:
    return bundled_files.path(f"deploy/{name}").read_text()


def _documents(policy_name: str, *files: str) -> str:
    """Return shipped manifests, followed by the NetworkPolicy of their pods."""
    policies = _shipped("kubernetes/networkpolicy.yaml").split(_NEXT_DOCUMENT)
    (own,) = (text for text in policies if f"metadata: {{name: {policy_name}}}" in text)
    texts = [_shipped(f"kubernetes/{file}.yaml") for file in files]
    # The first comment of each file describes the example, not this deployment.
    bare = [re.sub(r"\A(#.*\n)*(---\n)?", "", text) for text in texts]
    return _NEXT_DOCUMENT.join([*bare, own])


def _manifests(plan: Plan) -> dict[str, str]:
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": _namespace(plan)}}
    manifests = {"namespace": configuration.dump(namespace)}
    if not plan.peers:
        peers = _documents("epochgate-peer", "peers")
        manifests["peers"] = peers.replace("render.sh example ", f"render.sh {plan.domain} ")
    for role in plan.authorities:
        text = _documents("epochgate-authority", "authority")
        manifests[role.name] = re.sub(
            r"epochgate-(authority|beat-key)", f"epochgate-{role.name}", text
        )
    for name in plan.services:
        text = _documents("chat", "deployment", "service").replace("name: chat", f'name: "{name}"')
        text = text.replace("{name: epochgate-sidecar}", f"{{name: epochgate-sidecar-{name}}}")
        text = text.replace("key: chat.password", f"key: {name}.password")
        manifests[f"service-{name}"] = text.replace('"8000"', f'"{plan.upstream.port}"')
    return {
        name: text.replace(f"image: {IMAGE}", f"image: {plan.image}")
        for name, text in manifests.items()
    }


def _configuration(plan: Plan, role: Role) -> str:
    """Return the configuration for a pod: the names of the plan, and the paths of the manifests."""
    example = yaml.safe_load(_shipped(f"examples/{role.kind}.yaml"))["spec"]
    urls = plan.peers or _PEER_URLS
    if role.kind == "sidecar":
        file, entries = (
            "password",
            specs.service_peer_entries(urls, plan.domain, role.spec["service"]),
        )
    else:
        file, entries = accounts.WRITER, specs.peer_entries(urls, plan.domain, accounts.WRITER)
    peers = [{**peer, "passwordFile": f"/etc/epochgate/redis/{file}"} for peer in entries]
    spec = role.spec | {key: example[key] for key in ("trust", "state", "listen")}
    if role.kind == "sidecar":
        audit = {key: example["audit"][key] for key in ("retention", "diskBudget")}
        spec |= {"sync": {"peers": peers}, "audit": audit | plan.audit_choices}
    else:
        spec |= {"peers": peers, "keys": example["keys"]}
    return role.manifest(plan.domain, spec)


def _kustomization(plan: Plan, resources: list[str]) -> str:
    def generated(name: str, *files: str) -> dict[str, Any]:
        return {"name": f"epochgate-{name}", "files": list(files)}

    maps = [generated("trust", keys.TRUST_FILE)]
    maps += [generated(role.name, _AUTHORITY_CONFIG) for role in plan.authorities]
    maps += [generated(role.name, f"sidecar.yaml={role.file}") for role in plan.sidecars]
    if not plan.peers:
        maps.append(generated("peer", *(f"kubernetes/config/{name}" for name in _PEER_FILES)))
    # The master secret stays in the folder. Only peers in the cluster need the viewer's password.
    users = [accounts.WRITER] if plan.peers else [accounts.WRITER, accounts.VIEWER]
    secrets = [generated(f"redis-{user}", accounts.password_file(user)) for user in users]
    secrets.append(generated("redis-services", *map(accounts.service_password_file, plan.services)))
    secrets.append(generated("digest-key", accounts.DIGEST_KEY_FILE))
    secrets += [
        generated(role.name, *(f"{kind}.json={file}" for kind, file in role.spec["keys"].items()))
        for role in plan.authorities
    ]
    document = {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "namespace": _namespace(plan),
        "resources": resources,
        "configMapGenerator": maps,
        "secretGenerator": secrets,
        # With new names, a new trust document would restart both authorities at the same time.
        "generatorOptions": {"disableNameSuffixHash": True},
    }
    return yaml.safe_dump(document, sort_keys=False)
