"""`epochgate policy replay --as-signed`."""

import json

from tests.cli.epoch.test_past import run
from tests.support.observed import make_domain


def test_the_replay_as_signed_lists_what_was_observed_and_fails_for_a_difference(tmp_path):
    domain = make_domain(tmp_path)
    words = ["policy", "replay", "--as-signed", "--audit", domain.pod.folder]
    words += domain.authority.options
    found = json.loads(run(*words, "-o", "json"))
    assert (found["agree"], found["differ"], found["observed"]) == (6, 0, 2)
    wrong = domain.pod.permit(domain.epochs[0], at=150, method="GET")
    domain.pod.write()
    differences, observed = run(*words, code=83).split("Let through only")
    assert wrong in differences
    assert "the signed policy says denied: EG204 policy-deny" in differences
    assert domain.get_ids[1] in observed
