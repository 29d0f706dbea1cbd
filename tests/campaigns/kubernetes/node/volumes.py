"""The volumes and variables of a pod, with the layout, owners and modes that the kubelet gives."""

import base64
import os
import re
import stat


class MissingError(Exception):
    """The pod needs an object that does not exist yet. The kubelet waits for it."""


def field_of(pod, path):
    """Return a field of the downward API, such as `metadata.labels['app']`."""
    if found := re.fullmatch(r"metadata\.(\w+)\['(.*)'\]", path):
        return pod["metadata"].get(found[1], {}).get(found[2], "")
    section, name = path.split(".")
    value = pod[section].get(name, "")
    if isinstance(value, dict):
        return "\n".join(f'{key}="{text}"' for key, text in sorted(value.items()))
    return ",".join(one["ip"] for one in value) if isinstance(value, list) else value


def expand(text, variables):
    """Replace `$(NAME)`. Unknown names stay as they are, and `$$` stands for `$`."""
    return re.sub(
        r"\$\$|\$\(([^)]*)\)",
        lambda found: "$" if found[0] == "$$" else variables.get(found[1], found[0]),
        text,
    )


def _content(api, pod, kind, source):
    name = source.get("secretName") or source["name"]
    found = api.get(kind, name, pod["metadata"]["namespace"])
    if found is None and not source.get("optional"):
        raise MissingError(f"{kind} {name} not found")
    decode = base64.b64decode if kind == "Secret" else str.encode
    content = {key: decode(text) for key, text in (found or {}).get("data", {}).items()}
    for wanted in source.get("items", [source] if "key" in source else []):
        if wanted["key"] not in content and not source.get("optional"):
            raise MissingError(f"{kind} {name} has no key {wanted['key']}")
    return content


def variables_of(api, pod, container):
    variables = {}
    for entry in container.get("env", ()):
        match entry.get("valueFrom"):
            case None:
                variables[entry["name"]] = expand(entry.get("value", ""), variables)
            case {"fieldRef": {"fieldPath": path}}:
                variables[entry["name"]] = field_of(pod, path)
            case {"secretKeyRef": source} | {"configMapKeyRef": source}:
                kind = "Secret" if "secretKeyRef" in entry["valueFrom"] else "ConfigMap"
                if (value := _content(api, pod, kind, source).get(source["key"])) is not None:
                    variables[entry["name"]] = value.decode()
            case other:
                raise NotImplementedError(f"the node has no variables from {other}")
    return variables


def _files(api, pod, volume, mode=None):
    """Return content and mode of each file of a volume, or of a part of a projected volume."""
    ((kind, source),) = ((key, value) for key, value in volume.items() if key != "name")
    mode = source.get("defaultMode", mode)
    match kind:
        case "projected":
            parts = [_files(api, pod, part, mode) for part in source["sources"]]
            return {path: file for part in parts for path, file in part.items()}
        case "serviceAccountToken":  # pods cannot reach the API server
            return {source["path"]: (b"no token", mode)}
        case "downwardAPI":
            items = source["items"]
            content = {i["path"]: field_of(pod, i["fieldRef"]["fieldPath"]).encode() for i in items}
            items = [item | {"key": item["path"]} for item in items]
        case "secret" | "configMap":
            content = _content(api, pod, "Secret" if kind == "secret" else "ConfigMap", source)
            items = source.get("items") or [{"key": key, "path": key} for key in content]
        case _:
            raise NotImplementedError(f"the node has no volumes of the kind {kind}")
    return {
        item["path"]: (content[item["key"]], item.get("mode", mode))
        for item in items
        if item["key"] in content
    }


def _project(folder, files):
    """Write files behind the two symbolic links with which the kubelet replaces them at once."""
    version = folder / "..version"
    version.mkdir()
    (folder / "..data").symlink_to(version.name)
    for path, (content, mode) in files.items():
        (version / path).parent.mkdir(parents=True, exist_ok=True)
        (version / path).write_bytes(content)
        (version / path).chmod(mode)
    for entry in version.iterdir():
        (folder / entry.name).symlink_to(f"..data/{entry.name}")


def _give_to_group(folder, group, bits):
    """Apply `fsGroup`: this also opens files that a former pod has left on a claim."""
    for path in (folder, *folder.rglob("*")):
        if not path.is_symlink():
            os.chown(path, -1, group)
            more = stat.S_ISGID | 0o110 if path.is_dir() else 0
            path.chmod(path.stat().st_mode | bits | more)


def prepare(api, pod, volume, folder, claims):
    """Create a volume below `folder` or `claims`. Return its path, and whether it is read-only."""
    security = pod["spec"].get("securityContext", {})
    group, read_only = security.get("fsGroup"), False
    if claim := volume.get("persistentVolumeClaim"):
        namespace = pod["metadata"]["namespace"]
        found = api.get("PersistentVolumeClaim", claim["claimName"], namespace)
        if found is None:
            raise MissingError(f"PersistentVolumeClaim {claim['claimName']} not found")
        bound = {"status": {"phase": "Bound"}}
        api.patch(found["kind"], claim["claimName"], bound, namespace, subresource="status")
        path = claims / found["metadata"]["uid"]
        (path / "lost+found").mkdir(0o700, parents=True, exist_ok=True)  # as on a new ext4 disk
        if security.get("fsGroupChangePolicy") == "OnRootMismatch":
            now, wanted = path.stat(), stat.S_ISGID | 0o770
            group = None if (now.st_gid, now.st_mode & wanted) == (group, wanted) else group
    else:
        read_only = "emptyDir" not in volume
        files = _files(api, pod, volume) if read_only else None
        path = folder / volume["name"]
        path.mkdir(parents=True)
        path.chmod(0o777)
        if read_only:
            _project(path, files)
    if group is not None:
        _give_to_group(path, group, 0o440 if read_only else 0o660)
    return path, read_only
