"""Options of `trust init`: errors name the option and a value that works."""

import pytest

from sidecar.cli.options.peer_options import load_trust
from sidecar.terminal import USAGE
from tests.cli.trust.test_sign_commands import run


@pytest.mark.parametrize(("peers", "majority"), [(1, 1), (2, 2), (3, 2), (4, 3), (15, 8)])
def test_quorums_that_are_left_out_are_a_majority(tmp_path, peers, majority):
    assert run("init", "--domain", "prod", "--out", tmp_path, "--peers", peers).exit_code == 0
    quorum = load_trust(tmp_path / "trust.json").body.quorum
    assert (quorum.r, quorum.w) == (majority, majority)


@pytest.mark.parametrize(
    ("options", "advice"),
    [
        (["--domain", "Prod"], "try --domain prod"),
        (["--domain", "My Fleet!"], "try --domain my-fleet"),
        (["--peers", 4, "--read-quorum", 2, "--write-quorum", 2], "use --read-quorum 3"),
        (["--read-quorum", 4], "larger than the number of peers"),
        (["--root-keys", 1], "--root-threshold 1"),
        (["--skew-max", "2m"], "--skew-max: must be at most 60s"),
        (["--drift", "200000ppm"], "--drift"),
    ],
)
def test_an_invalid_value_is_refused_with_its_option(tmp_path, options, advice):
    result = run("init", "--domain", "prod", "--out", tmp_path / "new", *options)
    assert (result.exit_code, advice in result.stderr) == (USAGE, True), result.output
    assert not (tmp_path / "new").exists()
