"""`epochgate check` names peers that fail for the local sidecar, and peers that lost an epoch."""

from types import SimpleNamespace

from sidecar.cli.check import peer_checks
from sidecar.runtime.sync.peer_diagnosis import describe_reply

WRONG_PASSWORD = describe_reply(b"WRONGPASS invalid username-password pair")


def peers(failures, local_state):
    address = SimpleNamespace(id="p1", host="redis", port=6379, username=None)
    deployment = SimpleNamespace(
        files=SimpleNamespace(target=SimpleNamespace(addresses=[address])),
        fleet=SimpleNamespace(failures=failures, servers={"p1": {"redis_version": "7.2"}}),
        local_state=local_state,
    )
    return [finding for finding in peer_checks.peers(deployment) if finding.result != "ok"]


def test_a_password_that_is_wrong_for_the_sidecar_alone_fails():
    (finding,) = peers({}, {"peers": {"p1": {"result": "denied", "problem": WRONG_PASSWORD}}})
    assert finding.text.startswith("the sidecar on this machine cannot use p1: the peer refused")
    assert finding.advice.endswith("explain wrong-peer-password")
    assert peers({}, {"peers": {"p1": {"result": "ok"}}}) == peers({}, None) == []


def test_a_peer_that_fails_for_all_is_named_once():
    (finding,) = peers({"p1": "nothing listens"}, {"peers": {"p1": {"problem": "nothing listens"}}})
    assert finding.advice.endswith("explain peer-lost")


def test_a_lost_epoch_fails_and_a_lost_halt_is_a_warning():
    def results(lost_epoch=None, lost_orders=()):
        fleet = SimpleNamespace(state=object(), lost_epoch=lost_epoch, lost_orders=lost_orders)
        return [finding.result for finding in peer_checks.data(SimpleNamespace(fleet=fleet))]

    assert results() == ["ok"]
    assert results(lost_epoch="the peers have lost data") == ["failed"]
    assert results(lost_orders=["chat-01"]) == ["warning"]
