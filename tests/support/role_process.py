"""A sidecar or an authority that a test runs as a process of its own, and asks over HTTP."""

import subprocess

import aiohttp

from sidecar.deployment.local_fleet.processes import Process
from tests.support.waiting import until


class RoleProcess(Process):
    """Runs in the folder of its log.

    Args:
        name: Name for error messages.
        command: Command line.
        log: File to which the output is appended.
        environment: All environment variables; by default those of the test.
    """

    def __init__(self, name, command, log, environment=None):
        super().__init__(name, command, log)
        self._environment = environment

    def _spawn(self, command, output):
        return subprocess.Popen(
            command,
            cwd=self.log.parent,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
        )

    async def until(self, condition, what):
        """Wait as `waiting.until` does, but fail at once if the process ends."""

        def with_output():
            return "\n".join([f"{self.name}: {what}", *self.lines()[-10:]])

        def ask():
            assert not self.has_ended, f"the process has ended; waiting for {with_output()}"
            return condition()

        return await until(ask, with_output)

    async def address(self, event):
        """Wait for a log line such as `listening` or `status_listening`; return its address."""

        def logged():
            return next((one["address"] for one in self.facts() if one["event"] == event), None)

        return await self.until(logged, f"it logs {event}")

    async def state(self, session):
        """Return `/v1/state`."""
        address = await self.address("status_listening")
        async with session.get(f"http://{address}/v1/state") as response:
            return await response.json()


async def answer_to(session, url):
    """Post a request, and return its status and reason, such as "503 EG102", or the error."""
    try:
        async with session.post(url, json={"model": "m", "messages": []}) as response:
            await response.read()
            return f"{response.status} {response.headers.get('x-epochgate-reason', '')}".strip()
    except aiohttp.ClientError as error:
        return repr(error)
