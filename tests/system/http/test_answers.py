"""Rows R: responses that are invalid or ambiguous.

Each row is one test. It runs in one piece, byte by byte, and in random pieces.
"""

import pytest

from tests.system.http.catalogue_answers import ROWS, AnswerRow
from tests.system.http.observe import running, ways
from tests.system.http.observe_answers import CUT, expected, outcome


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row.id)
async def test_row(row: AnswerRow) -> None:
    async with running() as world:
        for number, data in enumerate(row.inputs):
            for way, pieces in enumerate(ways(data, f"{row.id} {number}")):
                observed = await outcome(world, row, pieces)
                if row.in_body and way and observed == CUT:
                    continue  # its head was relayed before the fault arrived
                assert observed == expected(row), f"input {number} in {len(pieces)} pieces"
