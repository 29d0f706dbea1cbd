"""The issuer times, numbers, signs and publishes its beats, with peers in memory."""

from collections import deque

import pytest

from sidecar.core import canonical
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
from sidecar.core.issuer.events import BeatEnded, Command, Condition, Sign, Tell
from sidecar.core.issuer.state import RESERVED_AHEAD
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import beat
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.trust import Role
from sidecar.runtime.host.signer import sign
from tests.core.issuer_world import (
    BEAT,
    CLAIMS,
    DOMAIN,
    FIRST,
    HALTS,
    KEY,
    PEERS,
    REPORTS,
    SECOND,
    SETTING,
    TRUST,
    World,
)  # fmt: skip
from tests.support import builders
from tests.support.builders import NOW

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


def test_a_clock_that_is_set_back_does_not_stop_the_beats() -> None:
    world = World()
    first = world.must_beat()
    world.ms -= 10_000
    second = world.must_beat()
    assert second.seq == first.seq + 1
    assert second.body.issued_at < first.body.issued_at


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
