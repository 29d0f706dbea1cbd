"""The websockets package."""

from steps import URL, ReportedError, follow
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect


def stream(word, path="/v1/realtime"):
    try:
        with connect(URL.replace("http", "ws", 1) + path, proxy=None) as socket:
            socket.send(word)
            yield socket.recv()
            yield socket.recv()
    except InvalidStatus as error:
        text = f"{error}: {error.response.body.decode()}"
        raise ReportedError(type(error).__name__, text) from error


follow(
    "websockets",
    call=lambda: "".join(stream("call")),
    stream=stream,
    forbidden=lambda: "".join(stream("call", "/sleep")),
)
