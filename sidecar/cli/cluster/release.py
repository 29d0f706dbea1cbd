"""Create the Secrets and the Helm release for a folder of `epochgate init --for helm`."""

import base64
import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.cli.kubectl import Object
from sidecar.cli.options.peer_options import load_trust
from sidecar.core.objects import trust as trust_object
from sidecar.core.objects.trust import Role, TrustBody
from sidecar.core.reason import ProtocolError
from sidecar.deployment.scaffold import accounts, keys
from sidecar.kubernetes.injector import names
from sidecar.runtime.config.as_written import white_space, yaml_limits
from sidecar.runtime.config.as_written.syntax_errors import NotYamlError
from sidecar.runtime.host import bounded_read, bundled_files, saved_text
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.terminal import CliError

NAME = "epochgate"
NAMESPACE = names.SYSTEM_NAMESPACE
VALUES_FILE = "values.yaml"
READER_SECRET, WRITER_SECRET = "epochgate-redis-reader", "epochgate-redis-writer"
MASTER_SECRET, MASTER_KEY = "epochgate-redis-master", "master"
LOG_STORE_SECRET = "epochgate-log-store"  # noqa: S105, only its name
LOG_STORE_MASTER_SECRET = "epochgate-log-store-master"  # noqa: S105, only its name
DIGEST_SECRET, DIGEST_KEY = "epochgate-digest-key", "digest-key"
_TOKEN_BYTES = 32
_KUBERNETES_MIN = "1.30.0"  # as kubeVersion in Chart.yaml


def gate_commands(namespace: str) -> list[str]:
    """Return the commands that add the gate to the Deployments of a namespace."""
    name = shlex.quote(namespace)
    return [
        f"kubectl label namespace {name} {names.GATE_LABEL}={names.GATE_REQUIRED}",
        f"kubectl --namespace {name} rollout restart deployment",
    ]


def shared_digest_key(namespace: str) -> dict[str, str]:
    """Return the digest key of a release as the data of a Secret, and create it if it is missing.

    A chart that is installed from rendered manifests cannot create the key itself. Without the key,
    gates still work, so a failure is only a warning.
    """
    try:
        secret = kubectl.find("secret", DIGEST_SECRET, namespace)
        if secret is None:
            secret = _secret(DIGEST_SECRET, {DIGEST_KEY: fresh_bytes(_TOKEN_BYTES).hex().encode()})
            secret["metadata"]["namespace"] = namespace
            kubectl.apply([secret])
            terminal.print_text(f"Created the Secret {DIGEST_SECRET} in the namespace {namespace}.")
    except CliError as error:
        problem = f"each pod will use a digest key of its own: {error.message}"
        terminal.print_text(f"warning: {problem}", err=True)
        return {}
    return {key: value for key, value in secret.get("data", {}).items() if key == DIGEST_KEY}


@dataclass(frozen=True, slots=True)
class Release:
    """The files of a deployment, and the values that the user has set in them."""

    folder: Path
    values: dict[str, Any]
    trust: TrustBody

    @classmethod
    def read(cls, folder: Path) -> "Release":
        """Read the values and the trust document.

        Raises:
            CliError: one of them is missing, is empty or cannot be read.
        """
        values = _read_values(folder / VALUES_FILE)
        return cls(folder, values, load_trust(folder / keys.TRUST_FILE).body)

    @property
    def namespaces(self) -> list[str]:
        """The namespaces whose pods get a gate."""
        return list(self.values.get("namespaces") or ())

    @property
    def has_trial_peers(self) -> bool:
        """Whether the chart runs the peers."""
        return not (self.values.get("peers") or {}).get("urls")

    def other_passwords(self) -> dict[str, str]:
        """Return the password of the account `viewer` by its name, if the folder has one."""
        file = self.folder / accounts.password_file(accounts.VIEWER)
        return {accounts.VIEWER: accounts.read_password(file)} if file.exists() else {}

    def check_values(self) -> None:
        """Let Helm check the values, before anything in the cluster is changed."""
        # `helm template` asks no cluster. Some builds assume a version that the chart refuses.
        self._helm("template", f"--kube-version={_KUBERNETES_MIN}")

    def check_cluster(self) -> None:
        """Refuse to replace another fleet, or a newer trust document, in the cluster.

        Raises:
            CliError: the cluster has one of these.
        """
        found = kubectl.find("configmap", "epochgate-trust", NAMESPACE) or {}
        try:
            text = found["data"][keys.TRUST_FILE]
            theirs = trust_object.parse_unverified(saved_text.compact_json(text.encode()))
        except (KeyError, ProtocolError):
            return
        ours, file = self.trust, self.folder / keys.TRUST_FILE
        if theirs.domain == ours.domain and theirs.version > ours.version:
            raise CliError(
                f"the cluster has version {theirs.version} of the trust document, but {file} is "
                f"version {ours.version}; replace this file by the newest version",
                terminal.CONFIGURATION,
            )
        if theirs.domain != ours.domain or (theirs.version == ours.version and theirs != ours):
            raise CliError(
                f"the cluster already runs the domain {theirs.domain} with other keys than those "
                f"in {file}; name another cluster with --kube-context, or remove that "
                f"installation first (docs/kubernetes/install.md)",
                terminal.CONFIGURATION,
            )

    def create_namespaces(self) -> list[str]:
        """Create the namespaces that do not exist, and return their names."""
        existing = {one["metadata"]["name"] for one in kubectl.list_objects("namespaces")}
        missing = [name for name in (NAMESPACE, *self.namespaces) if name not in existing]
        if missing:
            kubectl.apply([_object("Namespace", name) for name in missing])
        return missing

    def create_secrets(self) -> list[str]:
        """Create the Secrets that do not exist, and return their names.

        An existing Secret stays as it is, because it may have a newer key than this folder.
        """
        listed = kubectl.run("get", "secrets", f"--namespace={NAMESPACE}", "--output=name").split()
        files = {WRITER_SECRET: {accounts.WRITER: accounts.password_file(accounts.WRITER)}}
        # The chart creates a missing digest key, and `service_accounts` a missing master secret.
        optional = [
            (DIGEST_SECRET, DIGEST_KEY, accounts.DIGEST_KEY_FILE),
            (MASTER_SECRET, MASTER_KEY, accounts.MASTER_FILE),
        ]
        if not self.has_trial_peers:  # new peers of the chart get no shared account
            optional.append(
                (READER_SECRET, accounts.READER, accounts.password_file(accounts.READER))
            )
        files |= {
            name: {key: file} for name, key, file in optional if (self.folder / file).exists()
        }
        count = (self.values.get("authorities") or {}).get("count", len(keys.AUTHORITIES))
        for number in range(1, count + 1):
            files[f"epochgate-authority-{number}"] = {
                f"{role.value}.json": keys.key_file(role, number) for role in (Role.BEAT, Role.LOG)
            }
        contents = {
            name: {key: self._read_secret(name, file) for key, file in parts.items()}
            for name, parts in files.items()
            if f"secret/{name}" not in listed
        }
        if f"secret/{LOG_STORE_MASTER_SECRET}" not in listed:
            master = fresh_bytes(_TOKEN_BYTES).hex().encode()
            contents[LOG_STORE_MASTER_SECRET] = {MASTER_KEY: master}
        if contents:
            kubectl.apply([_secret(name, content) for name, content in contents.items()])
        return list(contents)

    def install(self) -> None:
        """Install or upgrade the chart."""
        self._helm("upgrade", "--install")

    def _helm(self, *command: str) -> None:
        trust = saved_text.read_signed(self.folder / keys.TRUST_FILE).decode()
        kubectl.run(
            *command,
            NAME,
            str(bundled_files.path("deploy/helm")),
            f"--namespace={NAMESPACE}",
            "--values=-",
            program="helm",
            stdin=yaml.safe_dump(self.values | {"trust": trust}),
        )

    def _read_secret(self, name: str, file: str) -> bytes:
        try:
            return bounded_read.CREDENTIALS.read(self.folder / file)
        except FileNotFoundError:
            raise CliError(
                f"the Secret {name} does not exist in the namespace {NAMESPACE}, and neither does "
                f"its file {self.folder / file}; restore the file, or create the Secret yourself",
                terminal.CONFIGURATION,
            ) from None


def _read_values(file: Path) -> dict[str, Any]:
    text = ""
    try:
        text = saved_text.decode(bounded_read.CONFIGURATION.read(file))
        values = yaml_limits.load(text, white_space.TabTolerantLoader)
    except (FileNotFoundError, NotADirectoryError):
        message = f"{file} does not exist; name a folder of `epochgate init FOLDER --for helm`"
        raise CliError(message, terminal.USAGE) from None
    except yaml_limits.ExcessError as error:
        raise CliError(f"{file}: {error.problem}", terminal.CONFIGURATION) from None
    except yaml.MarkedYAMLError as error:
        message = NotYamlError(error, text).message(str(file), "Helm values")
        raise CliError(message, terminal.CONFIGURATION) from None
    except (ValueError, *yaml_limits.LOAD_ERRORS) as error:
        problem = " ".join(str(error).split())[:200]
        raise CliError(f"{file}: {problem}", terminal.CONFIGURATION) from None
    if values in (None, {}):
        raise CliError(
            f"{file}: is empty. With the defaults of the chart, an upgrade would delete the "
            "credentials and NetworkPolicies of the gated namespaces; restore the file",
            terminal.CONFIGURATION,
        )
    if not isinstance(values, dict):
        problem = f"must contain keys and values{white_space.hint(text)}"
        raise CliError(f"{file}: {problem}", terminal.CONFIGURATION)
    return values


def _object(kind: str, name: str) -> Object:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}}


def _secret(name: str, content: dict[str, bytes]) -> Object:
    secret = _object("Secret", name)
    secret["metadata"]["namespace"] = NAMESPACE
    secret["data"] = {key: base64.b64encode(value).decode() for key, value in content.items()}
    return secret
