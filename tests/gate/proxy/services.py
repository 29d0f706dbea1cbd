"""Small applications for uvicorn, gunicorn and `http.server`, which run as processes."""

import json
import socket
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

BODY = json.dumps({"ok": True}).encode()


async def asgi(scope, receive, send):
    """The application for uvicorn."""
    if scope["type"] != "http":
        return
    while (await receive()).get("more_body"):
        pass
    length = (b"content-length", b"%d" % len(BODY))
    await send({"type": "http.response.start", "status": 200, "headers": [length]})
    await send({"type": "http.response.body", "body": BODY})


def wsgi(environ, start_response):
    """The application for gunicorn."""
    environ["wsgi.input"].read()
    start_response("200 OK", [("Content-Length", str(len(BODY)))])
    return [BODY]


class Handler(BaseHTTPRequestHandler):
    """The handler for `http.server`, which serves one connection at a time until it closes."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        """Respond, and wait for the next request on the connection."""
        self.send_response(200)
        self.send_header("Content-Length", str(len(BODY)))
        self.end_headers()
        self.wfile.write(BODY)


def serve_one_by_one(descriptor):
    """Serve the connections of a listening socket, one at a time."""
    server = HTTPServer(("127.0.0.1", 0), Handler, bind_and_activate=False)
    server.socket.close()
    server.socket = socket.socket(fileno=descriptor)
    server.serve_forever()


if __name__ == "__main__":
    serve_one_by_one(int(sys.argv[1]))
