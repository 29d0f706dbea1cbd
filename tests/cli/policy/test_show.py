"""`epochgate policy show`."""

from sidecar.core import canonical
from tests.cli.epoch.test_past import DIGEST, run
from tests.support import builders
from tests.support.observed import OBSERVING, make_domain


def test_a_policy_is_found_by_the_beginning_of_its_digest(tmp_path):
    domain = make_domain(tmp_path)
    text = run("policy", "show", f"sha256:{DIGEST[:8]}", *domain.authority.options)
    assert f"# sha256:{DIGEST}\n# named by epoch 2\n" in text
    assert "mode: observe" in text
    routes = run("policy", "show", canonical.digest(builders.ROUTES), *domain.authority.options)
    assert "epochs 1 to 3\n# route table\n" in routes
    exact = run("policy", "show", DIGEST, *domain.authority.options, "-o", "json")
    assert exact.encode() == OBSERVING


def test_a_changed_policy_file_is_not_shown(tmp_path):
    domain = make_domain(tmp_path)
    (domain.authority.folder / "blobs" / DIGEST).write_bytes(builders.POLICY)
    assert "it is missing" in run("policy", "show", DIGEST, *domain.authority.options, code=65)
    assert "unknown" in run("epoch", "show", 2, *domain.authority.options)
