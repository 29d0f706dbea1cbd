"""Load the modules of static/verify/ into a browser, without a console."""

import pytest

from tests.console.browser import watched_page
from tests.support.paths import ROOT

FOLDER = ROOT / "sidecar/console/static/verify"
_IMPORT = """async (names) => {
  const modules = await Promise.all(names.map((name) => import(`/${name}`)));
  Object.assign(globalThis, ...modules);
}"""


def _answer(route):
    name = route.request.url.rpartition("/")[2]
    if name.endswith(".js"):
        route.fulfill(path=FOLDER / name, content_type="text/javascript")
    else:
        route.fulfill(body="<!doctype html>", content_type="text/html")


@pytest.fixture(scope="session")
def load_modules():
    """Return a function that makes all exports global. Playwright answers each request itself."""

    def load(page, url="http://localhost/"):
        page.route("**/*", _answer)
        page.goto(url)
        page.evaluate(_IMPORT, sorted(path.name for path in FOLDER.glob("*.js")))
        return page

    return load


@pytest.fixture(scope="module")
def verifier(browser, load_modules):
    with watched_page(browser) as page:
        yield load_modules(page)
