import pytest

from sidecar.deployment.proxy_checks.review import Review, address_of, is_short


@pytest.mark.parametrize("duration", ["500ms", "0.5s", ".25s", "1", "500000000ns"])
def test_a_second_or_less_is_short(duration):
    assert is_short(duration)


@pytest.mark.parametrize("duration", ["", "0", "0s", "1001ms", "1m", "1s500ms", "$timeout"])
def test_more_than_a_second_or_no_limit_is_not_short(duration):
    assert not is_short(duration)


@pytest.mark.parametrize(
    "url", [":8000", "http://localhost:8000/a", "h2c://[::1]:8000$request_uri"]
)
def test_the_loopback_address_has_one_spelling(url):
    assert address_of(url) == "127.0.0.1:8000"


@pytest.mark.parametrize("text", ["epochgate.io/gate", "170020", "/authz/envoys", "/authz"])
def test_a_label_or_a_similar_number_or_path_does_not_name_the_gate(text):
    assert not Review().names_gate(text)
