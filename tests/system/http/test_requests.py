"""Rows A to F: requests that need one unambiguous meaning, or have to be refused.

Each row is one test. It runs in one piece, byte by byte, and in random pieces, with the same
result.
"""

from dataclasses import replace

import pytest

from tests.system.http.observe import expected, outcome, running, ways
from tests.system.http.requests import ROWS
from tests.system.http.rows import Row


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row.id)
async def test_row(row: Row) -> None:
    async with running() as world:
        world.lossy = row.in_body
        for way, pieces in enumerate(ways(row.data, row.id)):
            observed = await outcome(world, row, pieces)
            if row.in_turns or (row.in_body and way):
                # The head was valid, so the upstream may have got the bytes before the fault.
                assert observed.begun <= observed.permits <= 1
                observed = replace(observed, permits=0, begun=0, other_bytes=0)
            assert observed == expected(row), f"in {len(pieces)} pieces"
