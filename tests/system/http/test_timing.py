"""Rows T: slow clients, badly timed disconnects, and floods. Each row is one test."""

import pytest

from tests.support.paths import ROOT
from tests.system.http.catalogue_timing import ELSEWHERE, ROWS, TimedRow

HERE = tuple(row for row in ROWS if row.run is not None)


@pytest.mark.parametrize("row", HERE, ids=lambda row: row.id)
async def test_row(row: TimedRow) -> None:
    assert row.run is not None
    assert await row.run() == row.expected


def test_the_row_that_is_tested_elsewhere_exists() -> None:
    assert [row.id for row in ROWS if row.run is None] == ["T23"]
    assert (ROOT / ELSEWHERE).is_file()
