"""The model server of KServe with a model that returns its input."""

import kserve
import uvicorn


class LoopbackConfig(uvicorn.Config):
    """KServe has no option for its address, and would listen on all interfaces."""

    def __init__(self, app, **options):
        super().__init__(app, **options | {"host": "127.0.0.1"})


class Echo(kserve.Model):
    def __init__(self):
        super().__init__("echo")
        self.ready = True

    async def predict(self, payload, headers=None):
        if isinstance(payload, dict):
            return {"predictions": payload["instances"]}
        outputs = [
            kserve.InferOutput(one.name, one.shape, one.datatype, one.data)
            for one in payload.inputs
        ]
        return kserve.InferResponse(payload.id or "1", self.name, outputs)


if __name__ == "__main__":
    uvicorn.Config = LoopbackConfig
    kserve.ModelServer().start([Echo()])
