"""Start the controls. They end when the command that started them ends."""

import asyncio
import os
import signal
import socket
import stat
import sys

import aiohttp

from sidecar.deployment.demo.controls import routes
from sidecar.deployment.demo.controls.actions import Actions
from sidecar.deployment.demo.controls.channel import Channel
from sidecar.deployment.demo.controls.observer import Observer
from sidecar.deployment.local_fleet.processes import HOST
from sidecar.runtime.process import struct_types
from sidecar.runtime.telemetry import http_server

SILENCE_S = 10


async def serve(connection: socket.socket) -> None:
    """Serve the controls until the channel closes."""
    channel = Channel(*await asyncio.open_unix_connection(sock=connection))
    plan = await channel.read_plan()
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=SILENCE_S, sock_read=SILENCE_S)
    async with aiohttp.ClientSession(timeout=timeout) as session, asyncio.TaskGroup() as tasks:
        observer = Observer(plan, session)
        await observer.start()
        app = routes.build(plan, observer, Actions(plan, channel, observer))
        runner = await http_server.serve(app, [socket.create_server((HOST, plan.port))])
        watching = tasks.create_task(observer.run())
        await channel.read_replies()
        watching.cancel()
        await runner.cleanup()


if __name__ == "__main__":
    if not stat.S_ISSOCK(os.fstat(0).st_mode):
        sys.exit("error: only the demo starts its controls; run: epochgate demo --stay")
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the command ends this process at Ctrl-C
    struct_types.prepare()
    asyncio.run(serve(socket.socket(fileno=0)))
