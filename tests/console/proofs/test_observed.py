"""The offline viewer says that a request was only observed, and shows its model and policy."""

from click.testing import CliRunner
from playwright.sync_api import expect

from sidecar.cli.proof import proof
from sidecar.console.proofs import viewer
from sidecar.core.log.record import MODEL_ANNOTATION
from tests.console.proofs.test_page import choose, says
from tests.support.observed import OBSERVED_GET, make_domain


def test_the_viewer_shows_observe_mode_the_model_and_the_policy(page, tmp_path):
    domain = make_domain(tmp_path)
    asked = {MODEL_ANNOTATION: "llama-3"}
    which = domain.pod.permit(domain.epochs[1], at=230, annotations=asked, **OBSERVED_GET)
    words = ["get", str(domain.pod.write()), which, "--with-policy", *domain.authority.options]
    (tmp_path / "viewer.html").write_bytes(viewer.build())
    page.goto((tmp_path / "viewer.html").as_uri())
    choose(page, {
        "proof.json": CliRunner().invoke(proof, words).stdout, "log.vkey": str(domain.pod.key),
        "trust.json": domain.authority.trust.raw,
    })  # fmt: skip
    says(page, "This request, let through and only observed, is in the log unchanged")
    for text in ("let through, only observed", "Modelllama-3"):
        expect(page.locator("#page")).to_contain_text(text)
    expect(page.locator("[data-link=policy]")).to_contain_text('"mode":"observe"')
