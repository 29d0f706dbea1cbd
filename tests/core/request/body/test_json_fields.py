"""Fields of a JSON body: they are returned only if every parser would find them."""

from sidecar.core.request.body.json_fields import JsonFields


def test_the_fields_of_a_batch_are_returned() -> None:
    scanner = JsonFields(["method", "params.name"], has_batches=True).scanner()
    scanner.feed(b'[{"method":"a","params":{"name":"b"}},{"params":[]}]')
    assert scanner.end() == ((("method", b'"a"'), ("params.name", b'"b"')), ())
