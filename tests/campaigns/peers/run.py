"""Run several fleets side by side, each with another way in which its third peer fails."""

import asyncio
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.campaigns.peers.fleet import ROOT, Fleet
from tests.campaigns.peers.ways import Scene, Way
from tests.support.tls import Authority, TlsServer
from tests.support.valkey import HOST, ValkeyServer
from tests.system.integration.harness import Service

LEASES = 3  # how many lives of a lease the requests last


@dataclass(frozen=True, slots=True)
class Result:
    """Result of one fleet.

    Attributes:
        way: How the peer failed; "-tls" if all peers used TLS.
        answers: Status and reason -> number of responses.
        beats: Number of beats that the authority committed meanwhile.
        problem: What the sidecar reports about the peer at the end.
        turns_ms: CPU time of the longest event loop turn in the sidecar and in the authority; 0 if
            it was not measured.
    """

    way: str
    answers: Counter[str]
    beats: int
    problem: str
    turns_ms: tuple[float, ...]

    @property
    def served(self) -> bool:
        """Whether no request was denied."""
        return set(self.answers) == {"200"}


@dataclass(frozen=True, slots=True)
class Options:
    """Options of all fleets.

    Attributes:
        ttl_ms: Life of a lease; the other settings are the defaults.
        source: Folder of the program's code.
        measures: Whether the turns of the event loops are measured.
        early: Whether the peer fails before the fleet starts.
    """

    ttl_ms: int = 4000
    source: Path = ROOT
    measures: bool = False
    early: bool = False


async def run(
    folder: Path, todo: Sequence[tuple[Way, bool]], options: Options = Options()
) -> list[Result]:
    """Run a fleet for each way, all at the same time, with two healthy peers."""
    ca, service = Authority(folder), Service()
    await service.start()
    well = {
        tls: [_server(folder / f"well-{tls}-{number}", ca, tls=tls).start() for number in (1, 2)]
        for tls in {tls for _, tls in todo}
    }
    try:
        async with asyncio.TaskGroup() as tasks:
            running = [
                tasks.create_task(_one(folder, way, ca, well[tls], service.port, options))
                for way, tls in todo
            ]
        return [task.result() for task in running]
    finally:
        for servers in well.values():
            for server in servers:
                server.stop()
        await service.close()


async def _one(
    folder: Path,
    way: Way,
    ca: Authority,
    well: Sequence[ValkeyServer],
    port: int,
    options: Options,
) -> Result:
    tls = isinstance(well[0], TlsServer)
    name = f"{way.__name__.replace('_', '-')}{'-tls' if tls else ''}"
    own = folder / name
    own.mkdir()
    scene = Scene(own, ca, tls=tls)
    scheme, ca_file = ("rediss", {"caFile": str(ca.file)}) if tls else ("redis", {})
    first = [
        {"id": f"p{number}", "url": f"{scheme}://{HOST}:{server.port}/0", **ca_file}
        for number, server in enumerate(well, start=1)
    ]
    fleet = None
    try:
        await scene.open()
        fleet = Fleet(
            own, name, [*first, scene.peer], port,
            ttl_ms=options.ttl_ms, source=options.source, measures=options.measures,
        )  # fmt: skip
        if options.early:
            await way(scene)
        await fleet.start()
        before = await fleet.committed()
        fleet.forget_turns()
        if not options.early:
            await way(scene)
        answers = await fleet.ask(LEASES * options.ttl_ms / 1000)
        peer = (await fleet.state())["peers"]["p3"]
        return Result(
            name, answers,
            beats=await fleet.committed() - before,
            problem=f"{peer['result']}: {peer.get('problem', '')}",
            turns_ms=tuple(map(fleet.longest_turn, ("sidecar", "authority"))),
        )  # fmt: skip
    finally:
        if fleet is not None:
            fleet.stop()
        await scene.close()


def _server(folder: Path, ca: Authority, *, tls: bool) -> ValkeyServer:
    return TlsServer(folder, ca) if tls else ValkeyServer(folder)
