"""A service of BentoML with a call, a task and a stream."""

import asyncio
from collections.abc import AsyncGenerator

import bentoml


@bentoml.service(workers=1)
class Shout:
    @bentoml.api
    def predict(self, text: str) -> str:
        return text.upper()

    @bentoml.task
    def later(self, text: str) -> str:
        return text.upper()

    @bentoml.api
    async def generate(self, text: str) -> AsyncGenerator[str, None]:
        while True:
            yield f"{text.upper()}\n"
            await asyncio.sleep(0.02)
