"""The commands that are printed after an epoch work when they are pasted."""

import pytest

from tests.cli.operator_session import Operator

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def test_the_printed_command_restores_settings_and_lifetime(operator):
    operator.paste(operator.issue("--not-after", "2h").stderr)
    assert operator.in_force() == [""], "only a halt takes back the first epoch"
    changed = operator.issue("--region", "eu", "--not-after", "3h")
    assert "does not end the halts in force" in changed.stderr
    operator.paste(changed.stderr)
    assert (operator.newest()["scope"]["regions"], operator.life_ms()) == ([], 7_200_000)
