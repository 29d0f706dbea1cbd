"""The tests in this folder start real processes, so each gets the marker `campaign`."""

import pytest

pytestmark = pytest.mark.campaign
