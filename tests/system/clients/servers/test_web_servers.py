"""The servers of `make clients` that need no installation of their own."""

import pytest

from tests.system.clients.servers import web_servers

pytestmark = pytest.mark.campaign


@pytest.mark.parametrize("run", [web_servers.uvicorn, web_servers.gunicorn, web_servers.mcp])
def test_a_real_server_is_reached_denied_cut_and_reached_again(run, fleet, tmp_path):
    assert run(fleet, tmp_path).cut == "last event has our message"
