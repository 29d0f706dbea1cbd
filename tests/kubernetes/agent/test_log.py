"""The log lines of the agent."""

import json
from datetime import UTC, datetime

from sidecar.kubernetes.agent import log
from sidecar.runtime.host import clock


def test_a_line_is_json_with_the_time_and_without_control_characters(capsys):
    before = datetime.fromtimestamp(clock.now().wall // 1000, UTC)
    log.write("warning", "probe_failed", why="a\n\x1b[2J")
    text = capsys.readouterr().out
    line = json.loads(text)
    assert text[:-1].isprintable()
    assert 0 <= (datetime.fromisoformat(line.pop("ts")) - before).total_seconds() < 60
    assert line == {"level": "warning", "event": "probe_failed", "why": "a\n\x1b[2J"}
