"""Find out which kind of service listens on a port, with requests that change nothing."""

from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus

from sidecar.deployment.local_gate import grpc_recognition
from sidecar.deployment.local_gate.grpc_recognition import SERVER_NAMES, GrpcServer
from sidecar.deployment.scaffold.policies import MCP_HEADERS, MCP_INITIALIZE
from sidecar.deployment.scaffold.probe import send
from sidecar.runtime.config.sections import Address

# Some servers answer all paths alike. A status counts only if it differs from that of this path.
_NO_SUCH_PATH = "/epochgate-probe"
_PATHS = (
    "/v1/models",
    "/api/tags",
    "/v2/health/ready",
    "/v2",
    "/info",
    "/health/liveliness",
    "/schema.json",
    _NO_SUCH_PATH,
)
_BY_MODEL_OWNER = {"vllm": "vllm", "sglang": "sglang", "llamacpp": "llama-cpp"}


def recognise(service: Address) -> str | None:
    """Return the name of the ready-made policy for a service, or None if none fits."""
    # HTTP comes first, because servers for HTTP/1.1 log the beginning of HTTP/2 as an error.
    if found := recognise_http(service):
        return found
    server = grpc_recognition.find(service)
    return None if server is None else server.policy


def grpc_server(service: Address) -> GrpcServer | None:
    """Return the server on a port that is for gRPC, and does not answer HTTP/1.1."""
    return None if send(service, "GET", _NO_SUCH_PATH).status else grpc_recognition.find(service)


def recognise_http(service: Address) -> str | None:
    """Return what `recognise` does, for a service that answers HTTP/1.1."""
    with ThreadPoolExecutor(len(_PATHS)) as pool:
        models, tags, ready, server, info, alive, schema, other = pool.map(
            lambda path: send(service, "GET", path), _PATHS
        )
    listed = models.body.get("data")
    first = listed[0] if isinstance(listed, list) and listed else None
    owner = str(first.get("owned_by")) if isinstance(first, dict) else ""
    name = str(server.body.get("name"))
    # The first sign counts, because many servers imitate the paths of Ollama and OpenAI.
    signs = (
        (_BY_MODEL_OWNER.get(owner), owner in _BY_MODEL_OWNER),
        ("ollama", isinstance(tags.body.get("models"), list)),
        ("tgi", "router" in info.body and "model_id" in info.body),
        ("litellm", alive.status == HTTPStatus.OK != other.status),
        ("openai", isinstance(listed, list)),
        (
            name if name in SERVER_NAMES else "kserve-v2",
            ready.status == HTTPStatus.OK != other.status or "extensions" in server.body,
        ),
        ("tensorflow-serving", "Missing model name in request" in str(models.body.get("error"))),
        ("bentoml", schema.body.get("type") == "service" and "routes" in schema.body),
        ("openai", models.status == HTTPStatus.UNAUTHORIZED != other.status),  # wants an API key
    )
    found = next((policy for policy, is_shown in signs if is_shown), None)
    return found or ("mcp" if _is_mcp(service) else None)


def _is_mcp(service: Address) -> bool:
    path = "/mcp"
    response = send(service, "POST", path, MCP_HEADERS, MCP_INITIALIZE)
    # A server that is mounted in a web application redirects to the path with a slash.
    is_redirect = HTTPStatus.MULTIPLE_CHOICES < response.status < HTTPStatus.BAD_REQUEST
    if is_redirect and response.headers.get("location") in ("/mcp/", f"http://{service}/mcp/"):
        path = "/mcp/"
        response = send(service, "POST", path, MCP_HEADERS, MCP_INITIALIZE)
    if session := response.headers.get("mcp-session-id"):
        send(service, "DELETE", path, {"mcp-session-id": session})
    wants_login = "resource_metadata=" in response.headers.get("www-authenticate", "")
    is_reply = "jsonrpc" in response.body and "method" not in response.body
    return is_reply or wants_login
