"""MLServer with a model that returns its input, and the HTTP client of Triton."""

import json
import os
import sys
from pathlib import Path

MODEL = """
import asyncio

from mlserver import MLModel, types

class Echo(MLModel):
    async def predict(self, payload):
        outputs = [types.ResponseOutput(**one.model_dump()) for one in payload.inputs]
        return types.InferenceResponse(model_name=self.name, outputs=outputs)

    async def predict_stream(self, payloads):
        response = await self.predict(await anext(payloads))
        while True:
            yield response
            await asyncio.sleep(0.02)
"""


def serve(port):
    settings = {"host": "127.0.0.1", "http_port": int(port), "grpc_port": 0, "metrics_port": 0}
    for_streams = {"parallel_workers": 0, "gzip_enabled": False}
    Path("settings.json").write_text(json.dumps(settings | for_streams))
    Path("model-settings.json").write_text('{"name": "echo", "implementation": "echo.Echo"}')
    Path("echo.py").write_text(MODEL)
    os.execv(Path(sys.executable).with_name("mlserver"), ["mlserver", "start", "."])


def ask(url):
    import numpy as np
    from tritonclient import http

    client = http.InferenceServerClient(url.removeprefix("http://"))
    assert client.is_server_ready()
    assert client.get_server_metadata()["name"] == "mlserver"
    assert client.is_model_ready("echo")
    assert client.get_model_metadata("echo")["name"] == "echo"
    numbers = http.InferInput("numbers", [2], "INT32")
    numbers.set_data_from_numpy(np.array([4, 2], np.int32), binary_data=False)
    result = client.infer("echo", [numbers], headers={"content-type": "application/json"})
    assert list(result.as_numpy("numbers")) == [4, 2]


if __name__ == "__main__":
    {"serve": serve, "ask": ask}[sys.argv[1]](*sys.argv[2:])
