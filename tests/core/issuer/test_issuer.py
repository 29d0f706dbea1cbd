"""The rules of the issuer, with peers in memory."""

from collections import deque
from typing import Any

import pytest

from sidecar.core import canonical, envelope
from sidecar.core.follower.events import (
    PeerFailed,
    PeerReplied,
    ReadPeer,
    Store,
    Stored,
    StoreFailed,
    WakeAfter,
)
from sidecar.core.issuer import events as issuing
from sidecar.core.issuer import state as issued
from sidecar.core.issuer.beat_builder import IssuerConfig
from sidecar.core.issuer.epoch_search import FETCHES_MAX
from sidecar.core.issuer.events import BeatEnded, Command, Condition, Sign, Tell, WritePeer
from sidecar.core.issuer.state import RESERVED_AHEAD
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import beat, epoch, halt
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError
from sidecar.signer import sign
from tests import builders
from tests.builders import NOW
from tests.core.issuer_world import (
    BEAT,
    CLAIMS,
    DOMAIN,
    FIRST,
    HALTS,
    HEAD,
    KEY,
    PEERS,
    RAW,
    REPORTS,
    RIVAL,
    SECOND,
    SETTING,
    THIRD,
    TRUST,
    World,
    make_epoch,
)  # fmt: skip

# --- a beat


def test_beat_names_epoch_halts_and_trust_and_is_chained_to_the_one_before() -> None:
    world = World()
    first, second = world.must_beat(), world.must_beat()
    said = second.body
    assert (said.epoch.seq, said.epoch.sha256) == (1, FIRST.sha256)
    assert (said.trust.version, said.trust.sha256) == (1, TRUST.sha256)
    assert (said.halts.seq, said.halts.sha256, said.state) == (0, NO_HALTS.sha256, "run")
    assert (said.ttl_ms, said.interval_ms, said.gov_log.origin) == (
        4000, 500, "epochgate/test/governance",
    )  # fmt: skip
    assert (first.body.prev_sha256, said.prev_sha256) == (None, first.sha256)
    assert said.seq == first.seq + 1
    assert all(peer.strings[BEAT] for peer in world.peers.values())


@pytest.mark.parametrize("stopped_at", [0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
def test_issued_at_is_sampled_between_the_reports_and_the_peers(stopped_at: int) -> None:
    """However long we are stopped, and wherever.

    A beat must be younger than each nonce that it covers, and must not claim to know of a halt
    later than it looked for one.
    """
    world = World()
    asked: dict[str, list[int]] = {REPORTS: [], HALTS: [], CLAIMS: []}

    def watch(command: Command) -> None:
        if isinstance(command, ReadPeer):
            for key in command.hashes:
                asked[key].append(world.ms)
        if isinstance(command, issuing.AskPeer):
            asked[REPORTS].append(world.ms)
        if len(world.log) == stopped_at:
            world.ms += 60_000

    world.before = watch
    issued_at = world.must_beat().body.issued_at
    assert NOW + max(asked[REPORTS]) <= issued_at <= NOW + min(asked[HALTS])


def test_a_silent_peer_delays_a_beat_only_once() -> None:
    world = World()
    world.down = {PEERS[0]}
    world.must_beat()
    start = len(world.log)
    world.must_beat()
    reads = [command for command in world.log[start:] if isinstance(command, ReadPeer)]
    silent = [command.hashes for command in reads if command.peer == PEERS[0]]
    assert silent == [(HALTS, CLAIMS)]
    assert PEERS[0] not in {
        one.peer for one in world.log[start:] if isinstance(one, issuing.AskPeer)
    }


def test_the_ttl_is_at_most_the_signed_limit() -> None:
    world = World()
    world.start(TRUST, IssuerConfig(KEY.key_id, KEY.public, PEERS, 60_000, 500), None)
    assert world.must_beat().body.ttl_ms == TRUST.body.limits.ttl_max_ms


def reads_after_the_reports(world: World) -> list[ReadPeer]:
    """Begin a beat, answer the reads of the reports, and return the reads of the next step."""
    commands = world.issuer.handle(issuing.BeatDue(), world.now())
    for command in commands:
        if isinstance(command, issuing.AskPeer):
            commands += world.issuer.handle(world.answer(command), world.now())
    return [command for command in commands if isinstance(command, ReadPeer)]


def test_a_beat_is_signed_after_all_peers_replied() -> None:
    world = World()
    reads = reads_after_the_reports(world)
    assert len(reads) == 3
    for read in reads[:2]:
        answer = world.answer(read)
        assert answer is not None
        assert world.issuer.handle(answer, world.now()) == []


def test_late_and_unrequested_replies_are_ignored() -> None:
    world = World()
    world.must_beat()
    reads = reads_after_the_reports(world)
    step = reads[0].round
    events: list[issuing.Event] = [
        *(PeerReplied(read.peer, step - 1, {}) for read in reads),
        *(PeerFailed(read.peer, step + 1, "timeout") for read in reads),
        *(issuing.PeerWrote(read.peer, step - 1) for read in reads),
        PeerReplied(PeerId("stranger"), step, {}),
        issuing.PeerAnswered(reads[0].peer, step, []),
        issuing.Signed(b"never asked for"),
        issuing.SignFailed("never asked for"),
        Stored(99),
        StoreFailed(99),
    ]
    for event in events:
        assert world.issuer.handle(event, world.now()) == []


def test_the_next_beat_is_scheduled_at_the_start_of_the_current_one() -> None:
    world = World()
    commands = world.issuer.handle(issuing.BeatDue(), world.now())
    assert commands[0] == WakeAfter(SETTING.interval_ms)


def test_a_beat_that_is_due_during_another_follows_it_at_once() -> None:
    world = World()
    due = [issuing.BeatDue()]

    def once(command: issuing.Command) -> None:
        if isinstance(command, Sign) and due:
            told = world.issuer.handle(due.pop(), world.now())
            assert [command.condition for command in told if isinstance(command, Tell)] == [
                Condition.OVERDUE
            ]

    world.before = once
    world.ms += 1
    todo: deque[issuing.Event] = deque([issuing.BeatDue()])
    ended = 0
    while todo:
        for command in world.issuer.handle(todo.popleft(), world.now()):
            once(command)
            ended += isinstance(command, BeatEnded)
            answer = world.answer(command)
            if answer is not None:
                todo.append(answer)
    assert ended == 2


def test_a_key_without_the_role_beat_signs_nothing() -> None:
    other = builders.signer(Role.HALT)
    config = IssuerConfig(other.key_id, other.public, PEERS, 4000, 500)
    world = World()
    world.start(TRUST, config, None)
    assert world.beat() is None
    assert Condition.KEY_RETIRED in world.told()


# --- the stream


def test_a_beat_needs_replies_of_r_peers() -> None:
    """The other peers could hold a later own beat or a newer epoch."""
    world = World()
    world.down = {PEERS[0], PEERS[1]}
    assert world.beat() is None
    assert Condition.TOO_FEW_PEERS in world.told()
    world.down = {PEERS[0]}
    assert world.beat() is not None
    world.down = {PEERS[0], PEERS[1]}
    assert world.beat() is None, "not only the first one"


def test_an_authority_that_cannot_read_issues_no_beat() -> None:
    """Otherwise its beats could keep a superseded epoch alive."""
    world = World()
    world.must_beat()
    answer = world.answer

    def deaf(command: issuing.Command) -> issuing.Event | None:
        if isinstance(command, ReadPeer) and command.peer != PEERS[0]:
            return PeerFailed(command.peer, command.round, "timeout")
        return answer(command)

    world.answer = deaf  # type: ignore[method-assign]
    world.put_epoch(SECOND, PEERS[1:])
    assert world.beat() is None
    world.answer = answer  # type: ignore[method-assign]
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256


def test_numbers_are_stored_before_they_are_used() -> None:
    world = World()
    world.before = lambda command: (
        _check_reserved(world, command) if isinstance(command, Sign) else None
    )
    for _ in range(RESERVED_AHEAD + 5):
        world.must_beat()
    assert sum(isinstance(command, Store) for command in world.log) == 2


def _check_reserved(world: World, command: Sign) -> None:
    assert world.disk is not None
    seq = canonical.load(command.payload, beat.BeatBody, beat.MAX_BYTES).seq
    assert seq <= issued.decode(world.disk, DOMAIN, KEY.key_id).reserved


def test_a_failed_disk_stops_the_beats_until_it_works() -> None:
    world = World()
    world.disk_full = True
    assert world.beat() is None
    assert world.beat() is None
    world.disk_full = False
    assert world.beat() is not None
    facts = [(c.condition, c.over) for c in world.log if isinstance(c, Tell)]
    assert facts.count((Condition.STORE_FAILED, False)) == 1
    assert facts.count((Condition.STORE_FAILED, True)) == 1


def test_after_a_restart_numbers_continue_above_the_reserved_ones() -> None:
    world = World()
    last = world.must_beat().seq
    world.restart()
    for peer in world.peers.values():
        peer.strings.pop(BEAT)
    made = world.must_beat()
    assert made.seq == RESERVED_AHEAD + 1 > last


def test_a_restored_backup_uses_no_number_again() -> None:
    """The peers hold newer beats than the restored state."""
    world = World()
    world.must_beat()
    backup = world.disk
    for _ in range(RESERVED_AHEAD * 2):
        world.must_beat()
    last = world.must_beat()
    world.disk = backup
    world.let_beats_age()
    world.restart()
    made = world.must_beat()
    assert made.seq > last.seq
    assert made.body.prev_sha256 == last.sha256
    assert Condition.STREAM_AHEAD in world.told()


def test_an_own_beat_on_one_peer_raises_the_next_number() -> None:
    world = World()
    ahead = builders.beat_bytes(TRUST, FIRST, seq=10_000)
    world.peers[PEERS[2]].strings[BEAT] = ahead
    assert world.must_beat().seq == 10_001


def test_another_beat_with_the_latest_number_is_reported_and_its_number_not_used() -> None:
    world = World()
    mine = world.must_beat()
    twin = builders.beat_bytes(TRUST, FIRST, seq=mine.seq, ttl_ms=1)
    world.peers[PEERS[1]].strings[BEAT] = twin
    assert world.must_beat().seq == mine.seq + 1
    assert Condition.STREAM_FORKED in world.told()


def test_invalid_or_foreign_beats_under_the_own_key_are_ignored() -> None:
    world = World()
    mine = world.must_beat()
    other = builders.beat_bytes(TRUST, FIRST, number=2, seq=10_000)
    stolen = sign("application/x-other", canonical.dump(builders.beat_body(TRUST, FIRST)), KEY)
    for raw in (b"", b"\xff" * 100, other, stolen):
        world.peers[PEERS[0]].strings[BEAT] = raw
        made = world.must_beat()
        assert made.seq == mine.seq + 1
        mine = made


def test_without_numbers_left_the_beats_stop_with_a_condition() -> None:
    world = World()
    top = canonical.INTEGER_LIMIT - 1
    world.peers[PEERS[0]].strings[BEAT] = builders.beat_bytes(TRUST, FIRST, seq=top)
    assert world.beat() is None
    assert world.beat() is None
    assert Condition.STREAM_FULL in world.told()


def test_a_signing_error_is_reported_and_its_number_is_not_used_again() -> None:
    world = World()
    first = world.must_beat()
    honest = world.answer
    world.answer = lambda command: (  # type: ignore[method-assign]
        issuing.SignFailed("no network") if isinstance(command, Sign) else honest(command)
    )
    world.beat()
    world.answer = honest  # type: ignore[method-assign]
    assert world.must_beat().seq == first.seq + 2
    assert Condition.SIGN_FAILED in world.told()


# --- peers


def test_a_beat_needs_w_acknowledgements_and_fewer_are_reported_once() -> None:
    world = World()
    world.must_beat()
    world.readonly = {PEERS[0]}
    world.must_beat()
    world.readonly = {PEERS[0], PEERS[1]}
    world.must_beat()
    world.must_beat()
    world.readonly = set()
    world.must_beat()
    ended = [command for command in world.log if isinstance(command, BeatEnded)]
    assert [(one.acks, one.committed) for one in ended] == [
        (3, True), (2, True), (1, False), (1, False), (3, True),
    ]  # fmt: skip
    facts = [(c.detail, c.over) for c in world.log if isinstance(c, Tell)
             and c.condition is Condition.UNCOMMITTED]  # fmt: skip
    text = "1 of 2 required peers accepted the beat"
    assert facts == [(text, False), (text, True)]


# --- halts


def test_a_halt_on_one_peer_is_stored_and_copied_to_the_others_before_the_beat() -> None:
    world = World()
    world.must_beat()
    order = builders.make_order(TRUST)
    world.put_order(PEERS[1], order.raw, redis_keys.order_field(order.sha256))
    start = len(world.log)
    made = world.must_beat()
    assert (made.body.halts.seq, made.body.state) == (1, "halt")
    assert made.body.halts.sha256 == NO_HALTS.union([order]).sha256
    kinds = [type(command) for command in world.log[start:]]
    signed = kinds.index(Sign)
    assert kinds.index(Store) < signed
    assert kinds.index(WritePeer) < signed
    for peer in world.peers.values():
        assert list(peer.hashes[HALTS].values()) == [order.raw]


def test_a_halt_survives_a_restart_with_empty_peers() -> None:
    world = World()
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    world.must_beat()
    for peer in world.peers.values():
        peer.hashes.clear()
    world.restart()
    assert world.must_beat().body.state == "halt"
    assert all(peer.hashes[HALTS] for peer in world.peers.values())


def test_a_halt_is_copied_to_the_peers_without_an_epoch() -> None:
    world = World(empty=True)
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    assert world.beat() is None
    assert all(peer.hashes[HALTS] for peer in world.peers.values())


def test_after_a_clear_beats_have_the_state_run_and_name_both_orders() -> None:
    world = World()
    order = builders.make_order(TRUST)
    world.put_order(PEERS[0], order.raw)
    assert world.must_beat().body.state == "halt"
    world.put_order(PEERS[1], builders.order_bytes(TRUST, clears=order.body.halt_id, number=2), "y")
    said = world.must_beat().body
    assert (said.state, said.halts.seq) == ("run", 2)


@pytest.mark.parametrize("kind", ["drill", "service"])
def test_only_a_global_halt_makes_the_state_halt(kind: Any) -> None:
    world = World()
    scope = halt.Scope(kind=kind, value="x")
    world.put_order(PEERS[0], builders.order_bytes(TRUST, scope=scope))
    said = world.must_beat().body
    assert (said.state, said.halts.seq) == ("run", 1)


def test_forged_orders_are_ignored_and_the_valid_one_is_restored() -> None:
    world = World()
    order = builders.make_order(TRUST)
    field = redis_keys.order_field(order.sha256)
    world.put_order(PEERS[0], order.raw, field)
    world.must_beat()
    forged = builders.order_bytes(TRUST, keys=builders.signers(Role.BEAT, 1))
    world.put_order(PEERS[1], forged, field)
    world.put_order(PEERS[2], b"\xff", "rubbish")
    assert world.must_beat().body.halts.seq == 1
    assert world.peers[PEERS[1]].hashes[HALTS][field] == order.raw


# --- epochs


def test_without_an_epoch_there_is_no_beat_and_one_condition() -> None:
    world = World(empty=True)
    for _ in range(3):
        assert world.beat() is None
    assert world.told().count(Condition.NO_EPOCH) == 1


def test_a_new_epoch_on_one_peer_is_adopted_stored_and_copied_to_the_others() -> None:
    world = World()
    world.must_beat()
    world.put_epoch(SECOND, (PEERS[1],))
    made = world.must_beat()
    assert made.body.epoch.sha256 == SECOND.sha256
    world.must_beat()
    for peer in world.peers.values():
        assert peer.strings[HEAD] == SECOND.sha256.encode()
        assert redis_keys.epoch_key(DOMAIN, SECOND.sha256) in peer.strings
    world.restart()
    for peer in world.peers.values():
        peer.strings.clear()
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256


def test_a_peer_that_names_an_older_epoch_is_repaired() -> None:
    """One peer was restored from an old backup."""
    world = World()
    world.put_epoch(SECOND)
    world.must_beat()
    world.put_epoch(FIRST, (PEERS[0],))
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256
    world.must_beat()
    assert world.peers[PEERS[0]].strings[HEAD] == SECOND.sha256.encode()


def test_missed_epochs_are_followed_link_by_link() -> None:
    world = World()
    world.must_beat()
    world.put_epoch(SECOND)
    world.put_epoch(THIRD)
    assert world.must_beat().body.epoch.sha256 == THIRD.sha256


def test_a_long_chain_of_epochs_is_followed_during_several_beats() -> None:
    world = World()
    world.must_beat()
    newest = FIRST
    for _ in range(FETCHES_MAX * 2):
        newest = make_epoch(newest)
        world.put_epoch(newest)
    seen = [world.must_beat().body.epoch.sha256 for _ in range(4)]
    assert seen[0] == FIRST.sha256
    assert seen[-1] == newest.sha256


def test_an_epoch_that_does_not_follow_the_current_one_is_not_adopted() -> None:
    world = World()
    world.must_beat()
    stray = make_epoch(RIVAL)  # number 3, after another number 2
    world.put_epoch(SECOND)
    world.must_beat()
    world.put_epoch(RIVAL, (PEERS[0],))
    world.put_epoch(stray, (PEERS[0],))
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256
    assert Condition.EPOCH_DENIED in world.told()


@pytest.mark.parametrize(
    "raw",
    [
        builders.epoch_bytes(TRUST, FIRST, signed_by=1),
        builders.epoch_bytes(TRUST, FIRST, domain="other"),
        builders.epoch_bytes(builders.make_trust(version=2), FIRST),
        builders.order_bytes(TRUST),
        b"rubbish",
        b"",
    ],
)
def test_a_head_that_names_an_unknown_epoch_is_ignored(raw: bytes) -> None:
    world = World()
    world.must_beat()
    strings = world.peers[PEERS[0]].strings
    try:
        sealed = envelope.parse(raw, epoch.MAX_BYTES)
        sha256 = canonical.digest(sealed.unverified_payload)
    except ProtocolError:
        sha256 = "0" * 64
    strings[HEAD] = sha256.encode()
    strings[redis_keys.epoch_key(DOMAIN, sha256)] = raw
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256
    assert {Condition.EPOCH_DENIED, Condition.EPOCH_PENDING} & set(world.told())
    assert strings[HEAD] == sha256.encode(), "a name that cannot be judged is not overwritten"


@pytest.mark.parametrize("head", [b"", b"not hex", b"0" * 63, b"\xff" * 64, b"A" * 64, b"0" * 65])
def test_a_head_that_is_no_digest_is_ignored(head: bytes) -> None:
    world = World()
    world.must_beat()
    world.peers[PEERS[0]].strings[HEAD] = head
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256


def test_an_envelope_without_signatures_on_one_peer_does_not_hide_the_valid_one() -> None:
    world = World()
    world.must_beat()
    world.put_epoch(SECOND)
    bad = builders.epoch_bytes(TRUST, FIRST, signed_by=1)
    for peer in (PEERS[0], PEERS[2]):
        world.put_epoch(SECOND, (peer,), raw=bad)
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256
    state = issued.decode(world.disk or b"", DOMAIN, KEY.key_id)
    assert state.epoch is not None
    assert state.epoch.envelope.encode() == RAW[SECOND.sha256]


def test_an_epoch_that_is_not_valid_yet_waits_and_its_head_remains() -> None:
    world = World()
    world.must_beat()
    later = make_epoch(FIRST, not_before=NOW + 60_000, reason="later")
    world.put_epoch(later)
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256
    assert Condition.EPOCH_PENDING in world.told()
    assert world.peers[PEERS[0]].strings[HEAD] == later.sha256.encode()
    world.ms += 60_000
    assert world.must_beat().body.epoch.sha256 == later.sha256


def test_an_epoch_with_a_missing_or_invalid_policy_is_not_adopted() -> None:
    """Otherwise beats would close the gates of a healthy fleet."""
    world = World()
    world.must_beat()
    bad = make_epoch(FIRST, policy_blob=b"{}", reason="bad policy")
    world.put_epoch(bad)
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256
    for peer in world.peers.values():
        peer.strings[redis_keys.blob_key(DOMAIN, bad.predicate.policy.sha256)] = b"{}"
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256
    assert Condition.EPOCH_DENIED in world.told()


def test_two_epochs_with_one_number_stop_the_beats_until_a_later_epoch_follows_one() -> None:
    world = World()
    world.put_epoch(SECOND)
    world.must_beat()
    world.put_epoch(RIVAL, (PEERS[2],))
    assert world.beat() is None
    assert world.beat() is None
    assert world.told().count(Condition.EPOCH_CONFLICT) == 1
    world.put_epoch(THIRD)
    assert world.must_beat().body.epoch.sha256 == THIRD.sha256


def test_two_epochs_with_one_number_stop_the_beats_on_the_first_start() -> None:
    world = World(empty=True)
    world.put_epoch(FIRST)
    world.put_epoch(SECOND, (PEERS[0],))
    world.put_epoch(RIVAL, (PEERS[1],))
    assert world.beat() is None
    assert Condition.EPOCH_CONFLICT in world.told()


def test_the_first_start_adopts_the_highest_epoch_of_enough_peers() -> None:
    world = World(empty=True)
    world.put_epoch(FIRST)
    world.put_epoch(SECOND, PEERS[1:])
    world.down = {PEERS[1], PEERS[2]}
    assert world.beat() is None, "one peer may be the one that lags"
    world.down = {PEERS[2]}
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256


def test_an_empty_peer_gets_the_epoch_its_objects_and_the_head() -> None:
    world = World()
    world.must_beat()
    before = dict(world.peers[PEERS[1]].strings)
    world.peers[PEERS[1]].strings.clear()
    world.must_beat()
    after = world.peers[PEERS[1]].strings
    dated = {BEAT, redis_keys.build_key(DOMAIN, KEY.key_id)}
    assert {key: after[key] for key in before if key not in dated} == {
        key: value for key, value in before.items() if key not in dated
    }


def test_a_clock_that_is_set_back_does_not_stop_the_beats() -> None:
    world = World()
    first = world.must_beat()
    world.ms -= 10_000
    second = world.must_beat()
    assert second.seq == first.seq + 1
    assert second.body.issued_at < first.body.issued_at
