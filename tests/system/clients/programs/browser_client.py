"""The WebSocket of Chromium. It runs in the development environment, which has Playwright."""

from steps import URL, ReportedError, follow

from tests.console.browser import chromium

OPEN = """([url, word]) => {
  const socket = new WebSocket(url);
  socket.onopen = () => socket.send(word);
  window.socket = socket;
  window.events = new ReadableStream({start(queue) {
    socket.onmessage = ({data}) => queue.enqueue({data});
    socket.onclose = ({code, reason}) => queue.enqueue({code, reason});
  }}).getReader();
}"""


def stream(word, path="/v1/realtime"):
    page.evaluate(OPEN, [URL.replace("http", "ws", 1) + path, word])
    for _ in range(2):
        event = page.evaluate("async () => (await events.read()).value")
        if "code" in event:
            raise ReportedError(f"close code {event['code']}", event["reason"])
        yield event["data"]
    page.evaluate("socket.close()")


with chromium() as browser:
    page = browser.new_page()
    page.goto(f"{URL}/health")  # a page of the gate's own origin
    follow(
        "chromium",
        own_version=browser.version,
        call=lambda: "".join(stream("call")),
        stream=stream,
        forbidden=lambda: "".join(stream("call", "/sleep")),
    )
