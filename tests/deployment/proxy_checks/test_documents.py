from sidecar.deployment.proxy_checks.documents import Text, parse


def test_a_missing_value_has_the_line_of_its_section():
    [document] = parse(Text("f", "f", "a: 1\nsome_key:\n  - b: 2\n", offset=10))
    assert document.get("someKey", "missing", "too").place == "f:12"
    assert [node.place for node in document.find("b")] == ["f:13"]


def test_prose_is_no_document():
    assert parse(Text("f", "f", "some words")) is None
