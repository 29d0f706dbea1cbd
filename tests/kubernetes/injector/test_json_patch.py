import json

from hypothesis import example, given, settings
from hypothesis import strategies as st

from sidecar.kubernetes.injector.json_patch import difference
from tests.kubernetes.injector.samples import patched

VALUES = st.recursive(
    st.sampled_from([None, True, 1, 0, "", "a"]),
    lambda inner: (
        st.lists(inner, max_size=2)
        | st.dictionaries(st.sampled_from(["a", "", "a/b", "~1", "0"]), inner, max_size=3)
    ),
    max_leaves=6,
)


@settings(max_examples=60)
@given(VALUES, VALUES)
@example({"a/b": 1, "~1": [1]}, {"a/b": True, "~1": [1, 2], "~/": None})
def test_the_patch_turns_one_value_into_the_other(before, after):
    result = patched(before, difference(before, after))
    assert json.dumps(result, sort_keys=True) == json.dumps(after, sort_keys=True)
    assert difference(after, after) == []
