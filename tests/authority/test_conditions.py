"""Log levels of the conditions of an authority."""

import pytest

from sidecar.authority import conditions
from sidecar.core.issuer.events import Condition, Tell


@pytest.mark.parametrize("condition", Condition)
def test_only_news_and_the_end_of_a_problem_are_logged_as_info(condition):
    is_news = condition.value.endswith(("-adopted", "-changed"))
    assert (conditions.level(Tell(condition, "x")) == "info") == is_news
    ended = Tell(condition, "x", over=True)
    assert conditions.level(ended) == "info"
    assert "advice" not in conditions.log_fields(ended)
