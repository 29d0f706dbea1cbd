"""Tell from the arguments and variables of a container where its server listens."""

import re
from dataclasses import dataclass

from sidecar.kubernetes.checks.pod_fields import Container, variables, words

_LITERAL = r"127\.\d+\.\d+\.\d+|\[?::1\]?"
_LOOPBACK = rf"(http://)?({_LITERAL}|localhost|unix:.*)(:\d+)?"
_PORT_OPTION = re.compile(r"--(?:http[-_]|grpc[-_]|rest_api_|server-)?port[= ][\"']?(\d+)")
_PORT_VARIABLE = re.compile(r"(LLAMA_ARG_|MLSERVER_(HTTP|GRPC)_|NIM_SERVER_)?PORT|OLLAMA_HOST")


@dataclass(frozen=True, slots=True)
class _Server:
    """How a server is told its addresses. It ignores the options of all other servers.

    Attributes:
        pattern: Its image or command.
        options: A pattern for the option of each listener.
        variable: A pattern for the variables that count if the option is missing.
        advice: What makes it listen on the loopback interface.
        ports: The ports on which it serves inference by default.
        loopback: A pattern for the values that it takes for the loopback interface.
    """

    pattern: str
    options: tuple[str, ...]
    variable: str
    advice: str
    ports: tuple[int, ...] = ()
    loopback: str = _LOOPBACK


_HOST = "--host 127.0.0.1"
_SERVERS = (
    _Server(
        "tritonserver",
        ("http-address", "grpc-address"),
        "",
        "--http-address=127.0.0.1 --grpc-address=127.0.0.1",
        (8000, 8001),
    ),
    # They bind all addresses if the value is a name.
    _Server(
        "text-(generation|embeddings)-(inference|launcher|router)",
        ("hostname",),
        "HOSTNAME",
        "--hostname 127.0.0.1",
        (80, 3000),
        _LITERAL,
    ),
    _Server("ollama", ("",), "OLLAMA_HOST", "OLLAMA_HOST=127.0.0.1", (11434,)),
    _Server("sglang", ("host",), "", _HOST, (30000,)),
    _Server("vllm|trtllm-serve", ("host",), "", _HOST, (8000,)),
    _Server(r"llama[.-]?cpp|llama-server", ("host",), "LLAMA_ARG_HOST", _HOST, (8080,)),
    _Server("mlserver", ("",), "MLSERVER_HOST", "MLSERVER_HOST=127.0.0.1", (8080, 8081)),
)
_OTHER = _Server(
    "",
    ("(?:host|hostname|bind|listen|server-name|(?:http[-_]|grpc[-_])?address)",),
    r"(UVICORN_|SERVER_)?HOST|(BIND|LISTEN)(_ADDR\w*)?",
    _HOST,
)


def _server(container: Container) -> _Server:
    # The command decides, because an image can have several servers.
    programs = re.split(r"(?:^| )--", " ".join(words(container)))[0]
    texts = (programs.lower(), container.get("image", "").lower())
    return next((one for text in texts for one in _SERVERS if re.search(one.pattern, text)), _OTHER)


def is_on_loopback(container: Container) -> bool:
    """Return whether each listener of a container is told to use the loopback interface."""
    server, line = _server(container), " ".join(words(container))
    options = list(server.options)
    # Triton's listeners are switched on and off one by one.
    for name, value in re.findall(r"--allow-(http|grpc|sagemaker|vertex-ai)[= ](\S+)", line):
        options = [one for one in options if one != f"{name}-address"]
        if value.lower() not in ("false", "0", "off"):
            options.append(f"{name}-address")
    given = [
        one for name, one in variables(container).items() if re.fullmatch(server.variable, name)
    ]
    for option in options:
        addresses = (re.findall(rf"--{option}[= ](\S+)", line) if option else []) or given
        if not addresses or not all(
            re.fullmatch(server.loopback, one.strip("\"'")) for one in addresses
        ):
            return False
    return True


def loopback_setting(container: Container) -> str:
    """Return the option or variable that makes the server of a container listen on 127.0.0.1."""
    return _server(container).advice


def named_ports(container: Container) -> set[int]:
    """Return the ports that the options and variables of a container name for requests."""
    named = _PORT_OPTION.findall(" ".join(words(container)))
    for name, value in variables(container).items():
        if _PORT_VARIABLE.fullmatch(name):
            named += re.findall(r"(?:^|:)(\d+)$", value)
    return set(map(int, named))


def serving_ports(container: Container) -> set[int]:
    """Return the ports on which a container serves inference, as far as they are known."""
    server, named = _server(container), named_ports(container)
    if len(server.options) == 1:
        return named or set(server.ports)
    line = " ".join(words(container)).lower()
    return named | {
        port
        for name, port in zip(("http", "grpc"), server.ports, strict=True)
        if not re.search(rf"--{name}-port|--allow-{name}[= ](false|0|off)", line)
    }
