"""Log levels of the conditions of an authority."""

import pytest

from sidecar.authority import conditions
from sidecar.core.issuer.events import Condition, Tell
from tests.support import builders


@pytest.mark.parametrize("condition", Condition)
def test_only_news_and_the_end_of_a_problem_are_logged_as_info(condition):
    is_news = condition.value.endswith(("-adopted", "-changed"))
    assert (conditions.level(Tell(condition, "x")) == "info") == is_news
    ended = Tell(condition, "x", over=True)
    assert conditions.level(ended) == "info"
    assert "advice" not in conditions.log_fields(ended)


class Lines:
    def __init__(self):
        self.ms, self.lines = 0, []
        self.log = conditions.ConditionLog(
            lambda level, fields: self.lines.append((level, fields.get("for_seconds"))),
            lambda: builders.now(self.ms),
        )

    def wait(self, seconds):
        for _ in range(seconds):
            self.ms += 1000
            self.log.repeat()
        return self.lines


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        (Condition.STANDBY, [("error", None), *(("error", n) for n in range(10, 61, 10))]),
        (Condition.NO_EPOCH, [("warning", None), *(("error", n) for n in range(10, 61, 10))]),
        (Condition.KEY_SHARED, [("warning", None), ("warning", 60)]),
        (Condition.EPOCH_ADOPTED, [("info", None)]),
    ],
)
def test_a_problem_is_repeated_until_it_ends(condition, expected):
    lines = Lines()
    lines.log.on_event(Tell(condition, "x"))
    assert lines.wait(60) == expected
    lines.log.on_event(Tell(condition, "x", over=True))
    assert lines.wait(60) == [*expected, ("info", None)]


def test_each_error_says_what_to_do():
    in_detail = {Condition.GOVERNANCE_LOST, Condition.GOVERNANCE_UNWRITTEN}
    events = [Tell(condition, "x") for condition in set(Condition) - in_detail]
    errors = [event for event in events if conditions.level(event) == "error"]
    assert len(errors) > 10
    assert all("advice" in conditions.log_fields(event) for event in errors)
