"""A provider for LiteLLM that prints which model it runs. The model `down` always fails.

python provider.py PORT
"""

import json
import re
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

USAGE = dict.fromkeys(
    ("prompt_tokens", "completion_tokens", "input_tokens", "output_tokens", "total_tokens"), 1
)
CHOICE = {"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": "open"}}
ADVICE = {"type": "function_call", "id": "1", "call_id": "1", "name": "advisor", "arguments": "{}"}


class Provider(BaseHTTPRequestHandler):
    """Answers with one object that fits chats, responses and transcriptions."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"])).decode()
        field = re.search(r'name="model"\r\n\r\n(.*)\r', body)
        model = field[1] if field else json.loads(body)["model"]
        print("runs", model, flush=True)
        wants_advice = '"advisor"' in body and "function_call_output" not in body
        answer = {
            "id": "1", "model": model, "created": 1, "created_at": 1, "status": "completed",
            "choices": [CHOICE], "output": [ADVICE] if wants_advice else [], "text": "open",
            "usage": USAGE,
        }  # fmt: skip
        if self.path.endswith("/responses"):
            del answer["text"]
        self.send_response(500 if model.startswith("down") else 200)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Provider).serve_forever()
