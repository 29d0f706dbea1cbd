"""A page names all of its modules in the header `Link`."""

import re

from tests.console.server.served import serve


async def test_a_page_names_the_modules_that_it_imports_at_any_depth_and_no_others():
    async with serve() as served:
        named = re.findall(r"<([^>]+)>", (await served.ask("/health")).headers["Link"])
        assert {await served.status(f"/{file}") for file in named} == {200}
    assert {"static/lib/icons.js", "static/verify/json.js"} <= set(named)
    assert not [file for file in named if "lineage" in file]
    assert len(named) == len(set(named))
