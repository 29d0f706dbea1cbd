"""A real Kubernetes control plane on 127.0.0.1: etcd, kube-apiserver and the controller manager.

There is no scheduler and no kubelet, so pods stay Pending. `node/` has a cluster that runs them.
EG_TEST_KUBE_APISERVER names another build of kube-apiserver.
"""

import itertools
import json
import os
import re
import secrets
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import trustme

from tests.campaigns.kubernetes.api import Api, ApiError
from tests.support import programs
from tests.support.waiting import wait_until

SERVICE_NETWORK = "10.96.0.0/16"
_CONTROLLERS = (
    "deployment", "replicaset", "statefulset", "job", "endpointslice", "disruption", "namespace",
    "garbagecollector", "serviceaccount", "root-ca-cert-publisher", "clusterrole-aggregation",
    "pvc-protection", "validatingadmissionpolicy-status-controller",
)  # fmt: skip
# MutatingAdmissionPolicy is on by default from Kubernetes 1.36.
_POLICY_FLAGS = (
    "--feature-gates=MutatingAdmissionPolicy=true",
    "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
)


def _free_ports(count):
    with ExitStack() as stack:
        held = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [one.getsockname()[1] for one in held]


class ControlPlane:
    """The three programs, with their data and logs in `folder`. Use it in a `with` statement."""

    def __init__(self, folder):
        self.folder = Path(folder)
        self.kubeconfig = self.folder / "kubeconfig"
        self.tunnel = self.folder / "tunnel"  # a Unix socket, on which a test can listen
        self._server = os.environ.get("EG_TEST_KUBE_APISERVER") or programs.require(
            "kube-apiserver"
        )
        self._processes = {}
        self._numbers = itertools.count(1)
        self.api = None
        self.first_in_path = []  # folders with other versions of programs

    def __enter__(self):
        try:
            self._start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self.api:
            self.api.close()
        while self._processes:  # their data is not needed again, so they need no clean end
            _, process = self._processes.popitem()
            process.kill()
            process.wait()

    def _start(self):
        port, client, peer = _free_ports(3)
        self._write_credentials(port)
        client, peer = f"http://127.0.0.1:{client}", f"http://127.0.0.1:{peer}"
        self._spawn(
            programs.require("etcd"), "--data-dir=etcd", "--unsafe-no-fsync", "--log-level=warn",
            f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
            f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}", "--heartbeat-interval=20",
            "--election-timeout=100",
        )  # fmt: skip
        version = subprocess.check_output([self._server, "--version"], text=True)
        self.minor = int(re.search(r"v1\.(\d+)", version)[1])
        self._spawn(
            self._server, f"--etcd-servers={client}", f"--secure-port={port}",
            "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none", "--cert-dir=.", "--tls-cert-file=server.pem",
            "--tls-private-key-file=server.pem", "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC", "--anonymous-auth=false", "--allow-privileged",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-account-signing-key-file=accounts.key",
            "--service-account-key-file=accounts.key", "--enable-priority-and-fairness=false",
            f"--service-cluster-ip-range={SERVICE_NETWORK}", "--profiling=false",
            f"--egress-selector-config-file={self._write_egress()}",
            *(_POLICY_FLAGS if self.minor in {34, 35} else ()),
        )  # fmt: skip
        self._wait_for("/readyz")
        self._spawn(
            programs.require("kube-controller-manager"), "--kubeconfig=kubeconfig",
            "--leader-elect=false", "--secure-port=0", "--root-ca-file=ca.pem",
            f"--controllers={','.join(_CONTROLLERS)}", "--kube-api-qps=500",
            "--kube-api-burst=500",
        )  # fmt: skip
        self._wait_for("/api/v1/namespaces/default/serviceaccounts/default")

    def _write_egress(self):
        """Keep the calls to Services, such as those of webhooks, out of the machine's network."""
        transport = {"uds": {"udsName": self.tunnel.name}}
        connection = {"proxyProtocol": "HTTPConnect", "transport": transport}
        config = {
            "apiVersion": "apiserver.k8s.io/v1beta1",
            "kind": "EgressSelectorConfiguration",
            "egressSelections": [{"name": "cluster", "connection": connection}],
        }
        (file := self.folder / "egress.json").write_text(json.dumps(config))
        return file

    def _write_credentials(self, port):
        self.folder.mkdir(parents=True, exist_ok=True)
        self.folder.chmod(0o700)
        authority, token = trustme.CA(), secrets.token_hex(24)
        authority.cert_pem.write_to_path(self.folder / "ca.pem")
        server = authority.issue_cert("127.0.0.1", "localhost")
        server.private_key_and_cert_chain_pem.write_to_path(self.folder / "server.pem")
        trustme.CA().private_key_pem.write_to_path(self.folder / "accounts.key")
        (self.folder / "tokens.csv").write_text(f"{token},admin,1,system:masters\n")
        cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": "ca.pem"}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "current-context": "test",
        }
        self.kubeconfig.write_text(json.dumps(config))
        self.kubeconfig.chmod(0o600)
        self.api = Api(port, self.folder / "ca.pem", token)

    def _spawn(self, program, *arguments):
        name = Path(program).name
        # The kernel ends the program with the tests, even if they are killed.
        bound = [programs.require("setpriv"), "--pdeathsig=KILL"]
        with (self.folder / f"{name}.log").open("w") as log:
            self._processes[name] = subprocess.Popen(
                [*bound, program, *arguments],
                cwd=self.folder,
                env=os.environ | {"GOGC": "200"},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def _wait_for(self, path):
        def answers():
            for name, process in self._processes.items():
                if process.poll() is not None:
                    log = (self.folder / f"{name}.log").read_text()
                    raise RuntimeError(f"{name} has ended. Its log ends with:\n{log[-2000:]}")
            try:
                return self.api.request("GET", path)
            except (OSError, ApiError):
                return None

        wait_until(answers, f"the control plane to answer {path}; see {self.folder}", limit_s=180)

    @property
    def environment(self):
        """Variables with which kubectl, helm and epochgate find this cluster and each other."""
        folders = [*self.first_in_path, Path(sys.executable).parent, programs.search_path()]
        return os.environ | {
            "KUBECONFIG": str(self.kubeconfig),
            "KUBECACHEDIR": str(self.folder / "cache"),
            "HELM_CACHE_HOME": str(self.folder / "helm"),
            "HELM_CONFIG_HOME": str(self.folder / "helm"),
            "HELM_DATA_HOME": str(self.folder / "helm"),
            "PATH": os.pathsep.join(map(str, folders)),
        }

    def run(self, *command, given=None, check=True, cwd=None):
        """Run a command against this cluster, and return the CompletedProcess with its text."""
        done = subprocess.run(
            [str(part) for part in command],
            input=given,
            env=self.environment,
            cwd=cwd,
            capture_output=True,
            text=True,
            check=False,
            timeout=600,
        )
        assert not check or done.returncode == 0, f"{command}:\n{done.stdout}{done.stderr}"
        return done

    def kubectl(self, *arguments, **options):
        return self.run(programs.require("kubectl"), *arguments, **options)

    def helm(self, *arguments, **options):
        return self.run(programs.require("helm"), *arguments, **options)

    def namespace(self, labels=None, *, name=None, annotations=None):
        """Create a namespace in which pods can be created at once, and return its name."""
        name = name or f"test-{next(self._numbers)}"
        metadata = {"name": name, "labels": labels or {}, "annotations": annotations or {}}
        self.api.apply({"kind": "Namespace", "metadata": metadata})
        wait_until(
            lambda: self.api.get("ServiceAccount", "default", name), f"the account of {name}"
        )
        return name

    def wait_for_policies(self):
        """Return when all admission policies are in force as they are stored now.

        The API server reloads its policies about once a second. It learns of changes in their
        order, so when a policy that is created now is in force, all earlier changes are as well.
        """
        name = f"marker-{next(self._numbers)}"
        markers = [m for m in _markers(name) if self.api.version_of(m["kind"])]
        for marker in markers:
            self.api.create(marker)
        probe = {"kind": "ConfigMap", "metadata": {"name": name, "labels": {"marker": name}}}
        wanted = f"{name}: mutated" if len(markers) == 4 else f"{name}: unchanged"
        wait_until(
            lambda: wanted in (self.api.refusal(probe, "default") or ""), "admission policies"
        )
        for marker in markers:
            self.api.delete(marker["kind"], name)


def _markers(name):
    """Return policies that change and then refuse a ConfigMap with the label `marker: NAME`."""
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}
    match = {
        "resourceRules": [rule | {"operations": ["CREATE"]}],
        "objectSelector": {"matchLabels": {"marker": name}},
    }
    message = f"'{name}: ' + (has(object.data) ? 'mutated' : 'unchanged')"
    patch = {"expression": "[JSONPatch{op: 'add', path: '/data', value: {'a': 'b'}}]"}
    specs = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": match,
            "validations": [{"expression": "false", "messageExpression": message}],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": name, "validationActions": ["Deny"]},
        "MutatingAdmissionPolicy": {
            "matchConstraints": match,
            "reinvocationPolicy": "Never",
            "mutations": [{"patchType": "JSONPatch", "jsonPatch": patch}],
        },
        "MutatingAdmissionPolicyBinding": {"policyName": name},
    }
    return [{"kind": k, "metadata": {"name": name}, "spec": spec} for k, spec in specs.items()]
