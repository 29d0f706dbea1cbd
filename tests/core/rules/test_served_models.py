"""The list of the models of a route."""

from sidecar.core.request.model_names import EXACT, Spelling
from sidecar.core.rules.served_models import ServedModelBody, ServedModels


def test_models_may_be_fallbacks_of_each_other():
    models = ServedModels(
        [ServedModelBody(name="a", uses=("b",)), ServedModelBody(name="b", uses=("a", "b"))]
    )
    assert models.run_for(b"b", EXACT) == (b"b", b"a")


def test_a_name_that_fits_two_models_may_run_both():
    models = ServedModels([ServedModelBody(name="a"), ServedModelBody(name="A")])
    assert models.run_for(b"a", EXACT) == (b"a",)
    assert models.run_for(b"a", Spelling(ignores_case=True)) == (b"a", b"A")
    assert models.stopped_by(frozenset({b"a"}), EXACT) == {b"a", b"A"}
