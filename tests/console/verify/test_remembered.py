"""The browser remembers the visitor's fingerprint, and says when it cannot verify."""

import pytest

from tests.support import builders, rotation
from tests.support.builders import NOW

FIRST = builders.make_trust()
SECOND = rotation.make_successor(FIRST)
THIRD = rotation.make_successor(SECOND)
RIVAL = rotation.make_successor(FIRST, expires=NOW + 1)
_SOURCE = f"""(raws) => openServerTrust(raws, {NOW}).then(
  ({{ source, trust }}) => `${{source}} ${{trust.body.version}}`, (error) => error.code)"""


def source(page, *chain):
    return page.evaluate(_SOURCE, [one.raw.decode() for one in chain])


def test_the_servers_chain_must_lead_through_what_the_visitor_has_confirmed(page, load_modules):
    load_modules(page)
    assert source(page, FIRST, SECOND) == "server 2"
    assert (source(page), source(page, FIRST, THIRD)) == ("EG605", "EG605")
    page.evaluate("(text) => confirmFingerprint(text)", SECOND.sha256)
    with pytest.raises(Exception, match="64 hexadecimal digits"):
        page.evaluate("(text) => confirmFingerprint(text)", FIRST.sha256[:16])
    load_modules(page)
    assert source(page, FIRST, SECOND, THIRD) == "confirmed 3"
    assert [source(page, *chain) for chain in ([FIRST], [FIRST, RIVAL], [THIRD])] == ["EG605"] * 3
    raws = ["x", FIRST.raw.decode(), SECOND.raw.decode()]
    assert page.evaluate("(raws) => rememberedAmong(raws)", raws) == raws[2]
    assert page.evaluate("(raws) => rememberedAmong(raws)", raws[:2]) is None
    page.evaluate("forgetTrust()")
    assert source(page, FIRST, RIVAL) == "server 2"


def test_other_tabs_learn_of_a_change(page, load_modules):
    other = load_modules(page.context.new_page())
    other.evaluate("trustChanges.addEventListener('change', () => (document.title = 'changed'))")
    load_modules(page).evaluate("(text) => confirmFingerprint(text)", FIRST.sha256)
    other.wait_for_function("document.title === 'changed'")
    assert source(other, FIRST) == "confirmed 1"


@pytest.mark.parametrize(
    ("url", "script", "advice"),
    [
        ("http://console.invalid/", "", "HTTPS"),
        ("http://localhost/", "crypto.subtle.importKey = () => Promise.reject()", "Ed25519"),
        ("http://localhost/", "crypto.subtle.verify = async () => true", "Ed25519"),
    ],
)
def test_a_browser_that_cannot_verify_says_why(page, load_modules, url, script, advice):
    page.add_init_script(script or ";")
    assert advice in load_modules(page, url).evaluate("whyNotVerifiable()")
    answer = page.evaluate("verifyProof('{}')")
    assert answer["result"] == "unverifiable"
    assert advice in answer["problem"]["text"]
    assert "verified" not in {link["state"] for link in answer["links"]}
