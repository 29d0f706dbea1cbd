"""curl."""

import json
from subprocess import PIPE, Popen, check_output

from steps import URL, ReportedError, follow, messages

CURL = ["curl", "--disable", "--silent", "--no-buffer", "--noproxy", "*"]


def post(word, path="/v1/chat/completions"):
    body = json.dumps({"model": "m", "messages": messages(word), "stream": word != "call"})
    options = ["--header", "Content-Type: application/json", "--data", body]
    command = [*CURL, *options, "--write-out", "%{stderr}%{http_code}", URL + path]
    received = ""
    with Popen(command, stdout=PIPE, stderr=PIPE, text=True) as curl:
        for line in curl.stdout:
            received += line
            yield line
        status = curl.stderr.read()
    if curl.returncode or status != "200":
        kind = f"exit status {curl.returncode}" if curl.returncode else f"status {status}"
        raise ReportedError(kind, received)


follow(
    "curl",
    own_version=check_output([*CURL, "--version"], text=True).split()[1],
    call=lambda: "".join(post("call")),
    stream=post,
    forbidden=lambda: "".join(post("call", "/sleep")),
)
