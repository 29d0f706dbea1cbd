"""Runs a row with a response of an upstream, followed by a second request of the client."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from tests.gate.proxy.world import WAIT_S, Client, World
from tests.system.http.behind import OK, PROBE, PROBED, Seen, turn
from tests.system.http.catalogue_answers import AnswerRow
from tests.system.http.observe import PROBE_REQUEST, Answer, behind, read_answers, settled

OURS = (b"x-epochgate-decision", b"x-epochgate-epoch", b"x-epochgate-decision-id")


@dataclass(frozen=True, slots=True)
class AnswerOutcome:
    """The result of one upstream response.

    Attributes:
        answers: The status of each response that the client got; local replies with their reason
    code.
        fields: Headers of the last response, without those of the proxy.
        body: Its payload, if it was relayed.
        cut: Whether it was incomplete, as its framing shows.
        kept: Whether the client's connection got another response.
        reused: Whether this came over the same upstream connection.
    """

    answers: tuple[str, ...]
    fields: bytes = b""
    body: bytes = b""
    cut: bool = False
    kept: bool = True
    reused: bool = False


CUT = AnswerOutcome((), cut=True, kept=False)


def expected(row: AnswerRow) -> AnswerOutcome:
    """Return the result that a row expects. For a cut response, only the cut is compared."""
    return CUT if row.cut else AnswerOutcome(row.answers, row.fields, row.body, reused=row.reused)


async def outcome(world: World, row: AnswerRow, pieces: Sequence[bytes]) -> AnswerOutcome:
    """Return the result for a response that arrives in these pieces."""
    service = behind(world)
    service.ends = row.ends
    service.reply = lambda seen: (PROBED,) if seen.target == PROBE else first(row, pieces)
    client = await world.connect()
    client.send(row.asks)
    try:
        got = await answered(client, row)
        [link] = service.links or [None]
        await written(world, row, pieces)
        if got is None:
            return CUT
        service.ends = ""
        client.send(PROBE_REQUEST)
        kept = read_answers(await client.ended())
        assert [item.body for item in kept] == [b"probe"] * len(kept)
        last = service.received[-1]
        assert isinstance(last, Seen)
        reused = link is not None and bool(kept) and last.connection == link.number
        return AnswerOutcome(*got, kept=bool(kept), reused=reused)
    finally:
        await client.close()
        world.clients.remove(client)
        await settled(world)


def first(row: AnswerRow, pieces: Sequence[bytes]) -> Sequence[bytes]:
    return (OK,) if row.late else pieces


async def answered(client: Client, row: AnswerRow) -> tuple[tuple[str, ...], bytes, bytes] | None:
    """Return the status of each response, and headers and body of the last; None if it was cut."""
    statuses: list[str] = []
    try:
        while row.answers[len(statuses)].startswith("1"):
            statuses.append(str((await client.head())[0]))
        response = await client.response(row.asks.split(b" ")[0].decode())
    except (asyncio.IncompleteReadError, ConnectionError):
        return None
    if not response.complete:
        assert await client.ended() == b""
        return None
    answer = Answer(response.status, response.headers, response.body)
    statuses.append(str(answer))
    if response.reason:
        return tuple(statuses), b"", b""
    assert [name for name in response.headers if name.startswith(b"x-epochgate-")] == list(OURS)
    assert response.headers[b"x-epochgate-decision"] == b"permit"
    fields = [
        b"%b: %b\r\n" % item
        for item in response.headers.items()
        if not item[0].startswith(b"x-epochgate-")
    ]
    return tuple(statuses), b"".join(fields), response.body


async def written(world: World, row: AnswerRow, pieces: Sequence[bytes]) -> None:
    """Wait until the upstream has sent everything and unusable connections are closed."""
    service = behind(world)
    async with asyncio.timeout(WAIT_S):
        while service.answering:
            await asyncio.sleep(0)
        if row.late:
            [link] = service.links
            for piece in pieces:
                if link.transport.is_closing():
                    break
                link.transport.write(piece)
                await turn()
        while not row.reused and service.links:
            await asyncio.sleep(0)
