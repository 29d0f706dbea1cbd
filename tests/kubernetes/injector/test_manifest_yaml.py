import pytest
import yaml

from sidecar.kubernetes.injector import manifest_yaml

# tests/campaigns/kubernetes/injection checks that kubectl reads these in the same way.
MEANINGS = {
    "0440": 288, "0o440": 288, "0x10": 16, "1_000": 1000, "1e3": 1000, "0.5": 0.5, "y": True,
    "Off": False, "~": None, "12:30": "12:30", "2026-01-01": "2026-01-01", "=": "=", "1Gi": "1Gi",
}  # fmt: skip


@pytest.mark.parametrize(("written", "meaning"), MEANINGS.items())
def test_a_value_without_quotes_means_what_it_means_to_kubectl(written, meaning):
    assert manifest_yaml.load(f"a: {written}") == {"a": meaning}


def test_a_text_stays_a_text_for_both_kinds_of_readers():
    texts = [*MEANINGS, "", "<<", " a\n\tb \n\n", "a\x85b\u2028\n", "\x1b[2J\n"]
    written = manifest_yaml.dump(texts)
    assert manifest_yaml.load(written) == yaml.safe_load(written) == texts


def test_aliases_become_copies():
    loaded = manifest_yaml.load("a: &probe {port: [1]}\nb: *probe\nc: {<<: *probe, d: 2}")
    loaded["a"]["port"].append(2)
    assert (loaded["b"], loaded["c"]) == ({"port": [1]}, {"port": [1], "d": 2})


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: 1\nb: [", "line 12 is not YAML"),
        ("a: &a [*a]", "line 11 nests more than 100 levels"),
        (
            f"a: &a [{'1,' * 50}]\nb: &b [{'*a,' * 50}]\nc: [{'*b,' * 50}]",
            "line 11 has aliases that expand to too large a document",
        ),
        ("a: !!python/name:os.getcwd", "line 11 is not YAML"),
        ("a: !!int x", "line 11 cannot be read"),
    ],
)
def test_a_document_that_cannot_be_read_is_an_error_with_its_line(text, message):
    with pytest.raises(ValueError, match=message):
        manifest_yaml.load(text, first_line=11)
