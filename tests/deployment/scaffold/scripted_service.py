"""A service whose answers a test sets, and answers in the forms of real servers."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from sidecar.runtime.config.sections import Address


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.seen.append((self.path, dict(self.headers)))
        answer = self.server.answers.get(self.path, 404)
        if callable(answer):
            answer = answer(json.loads(body))
        status, headers = answer if isinstance(answer, tuple) else (answer, {})
        raw = json.dumps(answer).encode()
        self.send_response(status if isinstance(status, int) else 200)
        for name, value in {"content-length": len(raw), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(raw)

    def do_POST(self):
        self.do_GET()

    def log_message(self, *_):
        pass


@contextmanager
def scripted_service(answers, port=0):
    """Answer each path with a status, (status, headers), JSON, or a function of the JSON body."""
    with ThreadingHTTPServer(("127.0.0.1", port), _Handler) as server:
        server.answers, server.seen = answers, []
        server.address = Address("127.0.0.1", server.server_port)
        threading.Thread(target=server.serve_forever, args=[0.005]).start()
        try:
            yield server
        finally:
            server.shutdown()


def cards(owner, *models):
    """Return a list at /v1/models; each model is a name or the fields of its card."""
    fields = [one if isinstance(one, dict) else {"id": one} for one in models]
    return {"/v1/models": {"data": [{"owned_by": owner, **one} for one in fields]}}


def ollama(*models):
    """Return the answers of Ollama for (name, digest, weights, parent), the oldest first."""
    tags = [
        {"name": name, "digest": digest, "modified_at": f"2026-01-{day:02}T00:00:00Z"}
        for day, (name, digest, *_) in enumerate(models, start=1)
    ]

    def show(body):
        _, _, weights, parent = next(one for one in models if one[0] == body["model"])
        if weights is None:
            return 500
        modelfile = f"# FROM {body['model']}\n\nFROM /models/blobs/sha256-{weights * 64}\n"
        return {"modelfile": modelfile, "details": {"parent_model": parent}}

    return {"/api/tags": {"models": tags[::-1]}, "/api/show": show}


def litellm(deployments, **settings):
    """Return the answers of LiteLLM for (name, model) or (name, model, further parameters)."""
    data = [
        {
            "model_name": name,
            "litellm_params": {"model": model, **dict(*more)},
            "model_info": {"id": dict(*more).get("id", str(number))},
        }
        for number, (name, model, *more) in enumerate(deployments)
    ]
    values = {"fallbacks": None, **settings}
    return {"/model/info": {"data": data}, "/router/settings": {"current_values": values}}
