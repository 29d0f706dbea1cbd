"""Fixtures for tests of the console: a browser, a watched page, and a fleet with a console.

The browser and the fleet are shared by the tests of one module, so a test undoes what it changes.
A module that uses the browser has no async tests and does not call `asyncio.run`.
"""

import pytest

from tests.console.browser import chromium, watched_page
from tests.console.fleet import console_fleet


@pytest.fixture(scope="module")
def browser():
    with chromium() as browser:
        yield browser


@pytest.fixture
def page(browser):
    """Return a page that fails the test if it misbehaves; see `watched_page`."""
    with watched_page(browser) as page:
        yield page


@pytest.fixture(scope="module")
def fleet_options():
    """Return the options of `ConsoleFleet`. A module that needs others overrides this fixture."""
    return {}


@pytest.fixture(scope="module")
def fleet(tmp_path_factory, fleet_options):
    with console_fleet(tmp_path_factory.mktemp("fleet"), **fleet_options) as fleet:
        yield fleet
