"""`conformance --against` says which sidecar it inspected, and what its epoch does not demand."""

import pytest

from sidecar.deployment.conformance import installation

EPOCH = {"seq": 7, "enforcement": "enforce", "demands": []}
STATE = {
    "instance": "chat-1", "domain": "prod", "version": "0.3.0", "epoch": EPOCH,
    "policy": {"mode": "enforce", "rollout": None}, "profile": {"name": "financial"},
}  # fmt: skip


def test_the_sentence_names_time_instance_version_and_epoch():
    run, not_demanded = installation.from_state(STATE, 0)
    sentence = installation.describe(run)
    assert "1970-01-01T00:00:00" in sentence
    assert "sidecar chat-1 (version 0.3.0, domain prod, epoch 7)" in sentence
    assert {"3.4", "10.1"} <= not_demanded.keys()
    assert not {"4.9", "10.3"} & not_demanded.keys()


@pytest.mark.parametrize(
    "change", [{"policy": {"mode": "observe"}}, {"epoch": EPOCH | {"enforcement": "observe"}}]
)
def test_either_setting_for_observe_mode_counts(change):
    assert "only observed" in installation.from_state(STATE | change, 0)[1]["4.9"]


def test_a_sidecar_of_the_first_release_does_not_say_what_its_epoch_demands():
    state = STATE | {"epoch": {"seq": 7, "enforcement": "enforce"}}
    assert "3.4" not in installation.from_state(state, 0)[1]


def test_another_server_is_an_unknown_sidecar():
    run, not_demanded = installation.from_state({"epoch": "now"}, 0)
    assert (run.instance, not_demanded) == (None, {})


def test_a_test_fleet_is_named_as_such():
    assert "says nothing of your installation" in installation.describe(
        installation.inspect(None)[0]
    )
