"""Identical bytes are verified once, and are remembered only while they are of use."""

from sidecar.core import canonical
from sidecar.core.issuer.instances.verifier import Verifier, hint_of
from tests.support import builders


def test_a_report_is_free_while_it_is_early_or_held() -> None:
    verifier, raw = Verifier("test"), builders.report_bytes(1)
    key = canonical.digest(raw)
    verifier.verify_early(raw)
    verifier.verify_early(raw)
    opened, cost = verifier.verify(key, raw)
    assert (cost, verifier.count, verifier.early_hints) == (0, 1, {hint_of(opened)})
    verifier.hold(opened)
    verifier.end_update()
    assert (verifier.is_free(key), verifier.early_hints) == (True, set())
    verifier.release(opened)
    assert verifier.verify(key, raw) == (opened, 1)
