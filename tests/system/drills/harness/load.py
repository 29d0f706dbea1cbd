"""A client that sends steady requests to one sidecar, and keeps what became of each."""

import http.client
import threading
import time
from contextlib import closing
from typing import NamedTuple

PERIOD_S = 0.05
TIMEOUT_S = 10
BODY = b'{"model": "demo", "messages": []}'
NO_RESPONSE = "no response"


class Request(NamedTuple):
    """One request. Times are those of `time.monotonic`.

    Attributes:
        denial: The reason code or another cause; empty if the request was served.
    """

    sent: float
    ended: float
    denial: str
    decision_id: str = ""


def send(connection):
    """Send one chat completion."""
    sent = time.monotonic()
    try:
        headers = {"content-type": "application/json"}
        connection.request("POST", "/v1/chat/completions", BODY, headers)
        response = connection.getresponse()
        response.read()
    except (OSError, http.client.HTTPException):
        connection.close()
        return Request(sent, time.monotonic(), NO_RESPONSE)
    denial = response.getheader("x-epochgate-reason", f"status {response.status}")
    decision_id = response.getheader("x-epochgate-decision-id", "")
    return Request(sent, time.monotonic(), "" if response.status == 200 else denial, decision_id)


def connect(url):
    return closing(http.client.HTTPConnection(url.removeprefix("http://"), timeout=TIMEOUT_S))


class Client:
    """Sends 20 requests a second, one after the other, from `start` until `stop`."""

    def __init__(self, url):
        self.requests = []
        self._url = url
        self._stopped = threading.Event()
        self._thread = None

    @property
    def is_running(self):
        return self._thread is not None

    def start(self):
        self._stopped.clear()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self):
        if self._thread is not None:
            self._stopped.set()
            self._thread.join()
            self._thread = None

    def since(self, moment):
        """Return the requests that were sent from this moment on."""
        return [request for request in self.requests[:] if request.sent >= moment]

    def _run(self):
        with connect(self._url) as connection:
            while not self._stopped.is_set():
                request = send(connection)
                self.requests.append(request)
                self._stopped.wait(request.sent + PERIOD_S - request.ended)
