"""The ready-made policies: their files for a new deployment, and a request that each permits."""

import json
import re
import shlex
from dataclasses import dataclass

from sidecar.deployment.http_client import curl_command
from sidecar.runtime.config.sections import Address
from sidecar.runtime.host import bundled_files

POLICY_FILE, ROUTES_FILE, CASES_FILE = "policy.yaml", "routes.yaml", "cases.yaml"
ANY_SERVICE = "http"
GRPC_UPSTREAM = "grpc"  # its name in the route tables of servers that speak gRPC

MCP_HEADERS = {"content-type": "application/json", "accept": "application/json, text/event-stream"}
MCP_INITIALIZE = json.dumps(
    {
        "jsonrpc": "2.0",
        "id": 1,
        "method": "initialize",
        "params": {
            "protocolVersion": "2025-06-18",
            "capabilities": {},
            "clientInfo": {"name": "test", "version": "1"},
        },
    },
    separators=(",", ":"),
)
_ADDRESS = r"""["']?(?P<address>[\w.:\[\]]+)["']?"""
_FIRST = re.compile(rf"^([^#\n]*\bupstreams:(?:\s|#.*\n|\{{)*[\w.-]+: *){_ADDRESS}", re.MULTILINE)
_GRPC = re.compile(rf"^( +{GRPC_UPSTREAM}: +){_ADDRESS}", re.MULTILINE)
_MCP_OPTIONS = (
    *(part for name, value in MCP_HEADERS.items() for part in ("-H", f"{name}: {value}")),
    *("-d", MCP_INITIALIZE),
)


@dataclass(frozen=True, slots=True)
class ReadyMade:
    """A policy in `policies/`.

    Attributes:
        service: The kind of service, for messages.
        path: The path of a permitted request that changes nothing.
        port: The port on which such a service usually listens.
        curl_options: What else this request needs.
        grpc_port: Its usual port for gRPC, or 0 if it has none.
    """

    service: str
    path: str
    port: int = 8000
    curl_options: tuple[str, ...] = ()
    grpc_port: int = 0

    def request(self, url: str) -> str:
        """Return the command that sends the request to a gate."""
        return f"{curl_command()} {shlex.join(['-i', url + self.path, *self.curl_options])}"


READY_MADE = {
    "openai": ReadyMade("an OpenAI-compatible server", "/v1/models"),
    "vllm": ReadyMade("vLLM", "/v1/models"),
    "sglang": ReadyMade("SGLang", "/v1/models", 30000),
    "llama-cpp": ReadyMade("llama.cpp", "/v1/models", 9931),
    "ollama": ReadyMade("Ollama", "/api/tags", 11434),
    "tgi": ReadyMade("Text Generation Inference", "/v1/models", 3000),
    "litellm": ReadyMade("LiteLLM", "/v1/models", 4000),
    "bentoml": ReadyMade("BentoML", "/schema.json", 3000),
    "kserve": ReadyMade("KServe", "/v2", 8080, grpc_port=8081),
    "mlserver": ReadyMade("MLServer", "/v2", 8080, grpc_port=8081),
    "kserve-v2": ReadyMade("a server with the Open Inference Protocol", "/v2", grpc_port=8001),
    "triton": ReadyMade("Triton", "/v2", grpc_port=8001),
    "tensorflow-serving": ReadyMade("TensorFlow Serving", "/v1/models/model", 8501, grpc_port=8500),
    "mcp": ReadyMade("an MCP server", "/mcp", curl_options=_MCP_OPTIONS),
    ANY_SERVICE: ReadyMade("an HTTP service", "/"),
}


def files(name: str, upstream: Address) -> dict[str, str]:
    """Return the policy, the route table and the test cases for a service, by file name."""
    cases = _read(f"cases/{name}.yaml").replace(f"../{name}.routes.yaml", ROUTES_FILE)
    return {
        POLICY_FILE: _read(f"{name}.yaml"),
        ROUTES_FILE: with_upstream(_read(f"{name}.routes.yaml"), upstream),
        CASES_FILE: cases.replace(f"../{name}.yaml", POLICY_FILE),
    }


def with_upstream(routes: str, upstream: Address) -> str:
    """Return a route table with another address for its first upstream; comments are kept.

    The upstream for gRPC moves with it, if both had the same address.
    """
    first = _FIRST.search(routes)
    if first is not None and grpc_address(routes) == first["address"]:
        routes = with_grpc_upstream(routes, upstream)
    return _FIRST.sub(rf'\1"{upstream}"', routes, count=1)


def with_grpc_upstream(routes: str, upstream: Address) -> str:
    """Return a route table with another address for its upstream for gRPC, if it has one."""
    return _GRPC.sub(rf'\1"{upstream}"', routes, count=1)


def grpc_address(routes: str) -> str | None:
    """Return the address of the upstream for gRPC in the text of a route table."""
    found = _GRPC.search(routes)
    return None if found is None else found["address"]


def _read(name: str) -> str:
    text = bundled_files.path(f"policies/{name}").read_text()
    # This line names a schema by a relative path, which does not exist beside the copy.
    return re.sub(r"\A# yaml-language-server:.*\n", "", text)
