"""`epochgate bench`: compare requests through the gate with direct requests to the service."""

import contextlib
import json
import math
import os
import re
import resource
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import click
import uvloop

from sidecar.cli.bench import discovery, session
from sidecar.cli.bench.session import Settings
from sidecar.cli.options.common_options import DURATION, EXISTING_FILE, output_option
from sidecar.core.request.source_body import GRPC_METHOD
from sidecar.deployment import grpc_client
from sidecar.deployment.bench.client import Side
from sidecar.deployment.bench.comparison import PAIRS_FOR_P99, PAIRS_MIN
from sidecar.deployment.bench.load import RUNNING_MAX
from sidecar.deployment.bench.workload import CHAT_PATH, Workload
from sidecar.runtime.config import read
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.host import bounded_read, saved_text
from sidecar.terminal import BAD_DATA, CliError

RATE_MIN, RATE_MAX = 0.01, 10_000
TURN_MIN_MS, TURN_MAX_MS = 50, 600_000

EXAMPLES = """\b
Examples:
  epochgate bench                          # at the highest rate in the audit log that fits
  epochgate bench --rate 2 --rate 10 -o json > result.json
  epochgate bench --direct http://127.0.0.1:8000 --gated http://127.0.0.1:17001 \\
    --path /v1/models --rate 50
"""


def _url(text: str) -> str:
    """Return a base URL. People also type a port alone, or the base URL of an OpenAI client."""
    if text.startswith("unix:"):
        return text
    url = f"127.0.0.1:{text}" if text.isdigit() else text
    parts = urlsplit(url if "://" in url else f"http://{url}")
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0:
        raise click.BadParameter(f"{text!r} must be a URL such as http://127.0.0.1:8000")
    if parts.username or parts.path.rstrip("/") not in ("", "/v1"):
        raise click.BadParameter("give only the address; use --path for a path, and -H to log in")
    return f"{parts.scheme}://{parts.netloc}"


def _header(text: str) -> tuple[str, str]:
    found = re.fullmatch(r"\s*([\w.-]+)\s*:([ -~]*)", text, re.ASCII)
    if found is None:  # the text is not quoted, because it may contain a key
        raise click.BadParameter("must be NAME: VALUE")
    return found[1].lower(), found[2].strip()


def _grpc_method(text: str) -> str:
    if not re.fullmatch(GRPC_METHOD, method := f"/{text.removeprefix('/')}"):
        raise click.BadParameter(f"{text!r} must be a method such as /package.Service/Method")
    return method


@click.command(epilog=EXAMPLES)
@click.option(
    "--config",
    type=EXISTING_FILE,
    show_default="from the context, or sidecar.yaml here or in /etc/epochgate",
    help="Configuration file of the sidecar.",
)
@click.option(
    "--direct",
    type=_url,
    metavar="URL",
    show_default="the upstream of the signed route",
    help="Address of the service, or of a second sidecar to compare with.",
)
@click.option(
    "--gated",
    type=_url,
    metavar="URL",
    show_default="listen.inbound",
    help="Address of the sidecar.",
)
@click.option(
    "--gated-status",
    type=_url,
    metavar="URL",
    show_default="listen.status",
    help="Status port of the sidecar, for its CPU time and memory.",
)
@click.option(
    "--direct-status",
    type=_url,
    metavar="URL",
    help="Status port of the second sidecar, to compare the CPU time of both.",
)
@click.option(
    "--rate",
    "rates",
    multiple=True,
    type=click.FloatRange(RATE_MIN, RATE_MAX),
    metavar="NUMBER",
    show_default="the busiest minute of the last 24 hours",
    help="Requests per second. Can be repeated.",
)
@click.option(
    "--model",
    show_default="the first one in /v1/models",
    help="Model for the chat completion that is sent without --body.",
)
@click.option(
    "--tokens",
    type=click.IntRange(1),
    show_default="50, or fewer for a slow model",
    help="Length of the answer to this chat completion.",
)
@click.option("--body", type=EXISTING_FILE, help="File with the body of your own POST request.")
@click.option(
    "--path",
    default=CHAT_PATH,
    show_default=True,
    help="Path of the request. Without --body, any other path gets a GET.",
)
@click.option(
    "--grpc",
    type=_grpc_method,
    metavar="METHOD",
    help="Call this unary gRPC method instead. The file of --body then contains one "
    "protobuf message; without it, the message is empty.",
)
@click.option(
    "-H",
    "--header",
    "headers",
    multiple=True,
    type=_header,
    metavar="NAME: VALUE",
    help="Header to send, such as an API key. Can be repeated.",
)
@click.option(
    "--pairs",
    type=click.IntRange(PAIRS_MIN, 200),
    default=12,
    show_default=True,
    help="Number of turns of each side. More pairs give narrower intervals, and "
    f"{PAIRS_FOR_P99} or more also give p99.",
)
@click.option(
    "--turn",
    "turn_ms",
    type=DURATION,
    default="5s",
    show_default=True,
    help="Time for which one side gets requests before the other does.",
)
@output_option
def bench(**options: Any) -> None:  # noqa: ANN401, the options above
    """Measure what the sidecar adds to the requests of your service.

    The command sends the same load in turns to the service and through the sidecar. It prints the
    time to the first token, the time between tokens, the total time and the throughput, each with
    an interval that shows whether a difference is real. It also prints the CPU time and the memory
    of the sidecar. The load is real, so use a server without other traffic.

    It starts with single requests, and finds out how many the service answers. It lowers the rate
    from the audit log to fit the service, and refuses a --rate that is too high.

    Exit status 1: a request failed, was denied or was cut off, or the rate could not be kept.
    """
    if not TURN_MIN_MS <= options["turn_ms"] <= TURN_MAX_MS:
        raise click.BadParameter("must be from 50ms to 10m", param_hint="--turn")
    if any(map(math.isnan, options["rates"])):
        raise click.BadParameter("must be a number", param_hint="--rate")
    workload = _workload(options)
    file = options["config"]
    if file is None and not (options["direct"] and options["gated"]):
        file = next((usual for usual in discovery.USUAL_FILES if os.access(usual, os.R_OK)), None)
    config = None if file is None else read.read_sidecar(file, os.environ, files=False).config
    direct, gated = _sides(options, config, file, workload.path)
    busiest = None
    if config is not None and not options["rates"]:
        busiest = discovery.busiest_minute(config.audit.dir)
    same = {key: options[key] for key in ("model", "tokens", "rates", "pairs", "turn_ms", "output")}
    _permit_many_connections()
    uvloop.run(session.run(direct, gated, Settings(workload, busiest=busiest, **same)))


def _workload(options: dict[str, Any]) -> Workload:
    path, headers = f"/{options['path'].removeprefix('/')}", dict(options["headers"])
    if options["grpc"] is None:
        return Workload(path, _read_body(options["body"], headers), headers)
    if path != CHAT_PATH or options["model"] or options["tokens"]:
        raise click.UsageError("--grpc cannot be combined with --path, --model or --tokens")
    headers["content-type"] = grpc_client.CONTENT_TYPE
    return Workload(options["grpc"], _read_body(options["body"], headers) or b"", headers)


def _sides(
    options: dict[str, Any], config: SidecarConfig | None, file: Path | None, path: str
) -> tuple[Side, Side]:
    def named(name: str, *, is_gate: bool | None) -> Side | None:
        if options[name] is None:
            return None
        reader = discovery.usage_reader(options[f"{name}_status"])
        return Side(name, options[name], f"--{name}", is_gate, reader)

    direct, gated = named("direct", is_gate=None), named("gated", is_gate=True)
    if config is not None and file is not None:
        gated = gated or discovery.gated_side(config, file, options["gated_status"])
        direct = direct or discovery.direct_side(config, path)
    if direct is None or gated is None:
        raise click.UsageError(
            "found no sidecar; run the command in the folder of `epochgate up`, use --config, or "
            "use both --direct and --gated"
        )
    if options["direct"] == gated.url:
        origin = "the same address twice, which shows the noise of this machine"
        direct = Side("direct", gated.url, "--direct", is_gate=None)
        gated = Side("gated", gated.url, origin, is_gate=None)
    return direct, gated


def _read_body(file: Path | None, headers: dict[str, str]) -> object:
    if file is None:
        return None
    raw = bounded_read.REQUEST_BODY.read(file)
    if "json" not in headers.get("content-type", "json").lower():
        return raw
    try:
        return json.loads(saved_text.decode(raw))
    except (ValueError, RecursionError) as error:
        advice = "for another format, add -H 'content-type: TYPE'"
        raise CliError(f"--body: {file} is not JSON: {error}; {advice}", BAD_DATA) from None


def _permit_many_connections() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(ValueError, OSError):
        wanted = max(soft, min(hard, 2 * RUNNING_MAX + 100))
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
