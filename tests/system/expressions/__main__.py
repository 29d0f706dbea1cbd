"""`make expressions`: the comparison with CEL and the hostile code, on many more examples."""

from hypothesis import given, settings

from tests.support import long_run
from tests.system.expressions import test_agreement, test_hostile_code

TESTS = {
    test_agreement.test_agrees_on_any_expression: (test_agreement.TAPES, test_agreement.WORLDS),
    test_hostile_code.test_is_refused_or_gives_a_value_of_its_kind:
        test_hostile_code.TAPES_AND_CHANGES,
}  # fmt: skip


def main(words):
    """Run each test with as many examples as the first argument states."""
    examples = int(words[0]) if words else 20_000
    for test, strategies in TESTS.items():
        # Hypothesis refuses to change the settings of a test that has some.
        again = given(*strategies)(test.hypothesis.inner_test)
        settings(max_examples=examples, deadline=None)(again)()
        long_run.say(f"{test.__name__}: {examples} examples")


if __name__ == "__main__":
    long_run.main(main)
