"""Simulate an authority with the real `Issuer`, a real key and its own disk."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from random import Random

from sidecar.core import canonical
from sidecar.core.follower import events
from sidecar.core.instant import NS_PER_MS
from sidecar.core.issuer import state
from sidecar.core.issuer.beat_builder import IssuerConfig as IssuerSetting
from sidecar.core.issuer.events import (
    AskPeer,
    BeatDue,
    BeatEnded,
    Command,
    Event,
    PeerAnswered,
    PeerWrote,
    Sign,
    Signed,
    Tell,
    WritePeer,
)
from sidecar.core.issuer.fleet import Fleet, Member
from sidecar.core.issuer.issuer import Issuer
from sidecar.core.issuer.standby.claim_exchange import Process
from sidecar.core.issuer.standby.election import SKIP_MAX
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import beat, fleet_leaves, report
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.core.peers.replies import BatchReply
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host.signer import FileSigner, sign
from tests.support import builders
from tests.system.simulation import checkers
from tests.system.simulation.catching_up.archive import Archive
from tests.system.simulation.catching_up.checkers import find_difference
from tests.system.simulation.clocks import TRUE_EPOCH_NS, WILD_NS, NodeClocks
from tests.system.simulation.look import violated
from tests.system.simulation.machine import Machine
from tests.system.simulation.network import Network
from tests.system.simulation.peers import PROOF, SimulatedPeer
from tests.system.simulation.pods import commands
from tests.system.simulation.rounds import short_beats
from tests.system.simulation.rounds.checkers import b2_both_forms_agree
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.truth import Truth
from tests.system.simulation.world import World

SIGN_NS = 100_000


class SimulatedAuthority(Machine):
    """An authority on its own machine. Those with one `number` have the same key."""

    def __init__(
        self,
        number: int,
        world: World,
        network: Network,
        scenario: Scenario,
        truth: Truth,
        clocks: NodeClocks,
        *,
        standby: int = 0,
    ) -> None:
        name = f"authority{number}.{standby}" if standby else f"authority{number}"
        super().__init__(name, world, scenario, clocks)
        self.number = number
        self.is_old = number <= scenario.old_authorities and not standby
        self._writes_short_beats = not self.is_old
        self.signed_ns: list[int] = []  # when this process signed its beats
        self.beat_built: Callable[[SimulatedAuthority], None] = lambda _: None
        self._signer = builders.signer(Role.BEAT, number)
        self.trust_file = truth.trust
        self._archive = Archive(truth)
        self._network = network
        self._truth = truth
        self._setting = IssuerSetting(
            key_id=self._signer.key_id,
            public=self._signer.public,
            peers=tuple(network.peers),
            ttl_ms=scenario.ttl_ms,
            interval_ms=scenario.interval_ms,
        )
        self._wake = 0
        self._looked_ns = 0
        self._issuer: Issuer

    def start(self) -> None:
        """Start a new process from the disk, unless the machine is stopped."""
        self._when_it_runs(self._start)

    def _start(self) -> None:
        try:
            stored = self._stored()
        except ProtocolError as error:
            checkers.s8_refused_as_corrupt(self, error)
            self._world.say(self.name, f"cannot start: {error}")
            self._restore()
            self._world.after(self._scenario.ttl_ms * NS_PER_MS, self._restart)
            return
        checkers.s8_torn_is_never_whole(self)
        self.troubled_ns = self._world.now_ns
        trust = state.trust_in_force(self.trust_file, stored, self.clocks.now().wall)
        try:
            self._issuer = Issuer(trust, self._setting, stored, self._new_process())
        except ProtocolError as error:
            self._say(f"cannot start: {error}")
            self._world.after(self._scenario.interval_ms * NS_PER_MS, self._restart)
            return
        self.up, self.signed_ns = True, []
        self.fleet._instances_max = self._scenario.instances_max
        self._say(f"starts under trust {trust.version}")
        self._feed(BeatDue())
        if self._scenario.untidy:
            self._keep_archive()

    def _keep_archive(self) -> None:
        current, network = self._issuer.state.epoch, self._network
        if current is not None:
            peers = [
                one for name, one in network.peers.items() if (self.name, name) not in network.cut
            ]
            self._archive.keep_up(current, peers)
        self._later(2 * self._scenario.interval_ms * NS_PER_MS, self._keep_archive)

    def _new_process(self) -> Process:
        number = Random(f"{self._scenario.seed} {self.name} {self._life}").getrandbits(128)
        if self._scenario.equal_skips:
            number -= number % SKIP_MAX
        return Process(
            f"{number:032x}",
            self.name,
            lambda command: Signed(sign(command.payload_type, command.payload, self._signer)),
        )

    @property
    def key_id(self) -> str:
        """ID of the key that it signs with."""
        return self._signer.key_id

    @property
    def fleet(self) -> Fleet:
        """The instances that it knows."""
        return self._issuer.fleet

    @property
    def covered(self) -> Sequence[Member]:
        """The instances in the tree of its latest beat."""
        return self._issuer.covered

    def hand(self, signer: FileSigner) -> None:
        """Restart it with another key. Tidy operators give it the newest trust document too."""
        if self.up:
            self.die()
        self._life += 1
        self._signer = signer
        self._setting = replace(self._setting, key_id=signer.key_id, public=signer.public)
        if not self._scenario.untidy:
            self.trust_file = self._truth.trust
            self.disk, self.torn, self._history = None, False, []
        self._say(f"gets key {signer.key_id[:8]}")
        self._restart()

    def empty_state_folder(self) -> None:
        """Give the next process an empty state folder."""
        self.disk, self.torn, self._history = None, False, []
        self._archive = Archive(self._truth)
        self._truth.restored.add(self._signer.key_id)
        self._say("gets an empty state folder")

    @property
    def has_refilled_trust(self) -> bool:
        """Whether each peer has the trust documents that this process has.

        If somebody else writes an epoch to an empty peer first, that can take a minute.
        """
        domain, versions = self._truth.trust.domain, self._issuer.state.documents
        keys = [redis_keys.trust_key(domain, version) for version in versions]
        return all(peer.history(key) for peer in self._network.peers.values() for key in keys)

    def check_caught_up(self) -> None:
        """Check C2: it has the state of an authority that saw each step, and its key signs."""
        truth, newest = self._truth, self._truth.newest_epoch
        if not self.up:
            violated("C2", f"{self.name} does not run")
        known = self._issuer.state
        if difference := find_difference(truth, self._issuer.trust.version, known.halts):
            violated("C2", f"{self.name} {difference}")
        if known.epoch is None or known.epoch.sha256 != newest.sha256:
            seq = known.epoch and known.epoch.seq
            violated("C2", f"{self.name} has another epoch ({seq}) than the newest ({newest.seq})")
        signed_ns, _ = truth.vouched.get((newest.seq, newest.sha256), {}).get(self.key_id, (0, 0))
        if self._world.now_ns - signed_ns > self._scenario.ttl_ms * NS_PER_MS:
            violated("C2", f"nobody signs with the key of {self.name}")

    def change_version(self) -> None:
        """Stop or begin to write short beats, as if another version took over without a gap."""
        if not self.is_old:
            self._writes_short_beats = not self._writes_short_beats
            self._say(f"writes {'also short' if self._writes_short_beats else 'only whole'} beats")

    def step_clock(self) -> None:
        """Set its wall clock, if the scenario permits any time."""
        if self.clocks.wild:
            self.clocks.set_wall(self._world.rng.randint(-WILD_NS, WILD_NS))

    def _stored(self) -> state.State | None:
        if self.disk is None:
            return None
        return state.decode(self.disk, self._truth.trust.domain, None)

    def _restore(self) -> None:
        """Replace the state file with an older one."""
        self.disk = self._history[0] if self._history else None
        self.torn = False
        self._truth.restored.add(self._signer.key_id)
        self._say("goes on from an older file")

    def crash(self) -> None:
        """Kill the process, and start another one later, sometimes from an older file."""
        if self.up:
            self.die()
            rng = self._world.rng
            if rng.random() < self._scenario.old_state_rate:
                self._restore()
            self._world.after(
                int(rng.random() * self._scenario.ttl_ms / 2 * NS_PER_MS), self._restart
            )

    def _restart(self) -> None:
        if not self.up and not self.stopped:
            self.start()

    def revive(self) -> None:
        """Make sure that the process runs again."""
        self.stopped = False
        self._restart()

    def _feed(self, event: Event) -> None:
        key, asked = self._truth.halts_key, self._issuer.handle(event, self.clocks.now())
        if any(isinstance(item, events.ReadPeer) and key in item.hashes for item in asked):
            self._looked_ns = self._world.now_ns
        self._carry_out(asked, self._execute)

    def _execute(self, command: Command) -> None:
        match command:
            case events.ReadPeer():
                self._read(command)
            case AskPeer():
                self._ask(command)
            case WritePeer():
                self._write(command)
            case Sign():
                self._sign(command)
            case events.Store():
                self._store(command, self._feed)
            case events.WakeAfter(delay_ms=delay_ms):
                self._wake += 1
                this = self._wake
                self._later(
                    delay_ms * NS_PER_MS,
                    lambda: self._feed(BeatDue()) if this == self._wake else None,
                )
            case _:
                self._note(command)

    def _note(self, command: Command) -> None:
        match command:
            case Tell():
                over = " (over)" if command.over else ""
                self._world.say(self.name, f"{command.condition.value}: {command.detail}{over}")
            case BeatEnded():
                if command.acks >= self._truth.trust.body.quorum.w:
                    self._truth.committed.add((self._signer.key_id, command.seq))
                self._world.say(
                    self.name,
                    f"beat {command.seq} for epoch {command.epoch_seq}, {command.acks} acks",
                )
            case _:  # none of these authorities keeps a log
                raise AssertionError(command)

    def _read(self, want: events.ReadPeer) -> None:
        self._network.read(
            self.name,
            want,
            self._alive(self._feed),
            self._alive(self._failure(want.peer, want.round)),
        )

    def _ask(self, want: AskPeer) -> None:
        def answered(replies: list[BatchReply]) -> None:
            limited = [commands.limited(reply, want.value_max_bytes) for reply in replies]
            self._feed(PeerAnswered(want.peer, want.round, limited))

        failed = self._failure(want.peer, want.round)
        self._network.run(
            self.name, want.peer, want.commands, self._alive(answered), self._alive(failed)
        )

    def _write(self, want: WritePeer) -> None:
        for name, key, *pairs in want.commands:
            if name == "HSET" and isinstance(key, str) and PROOF in key:
                for raw in pairs[1::2]:
                    assert isinstance(raw, bytes), "a proof"
                    proof = report.parse_proof(raw)
                    self._truth.proofs[raw] = (proof.beat, proof.report)

        b2_both_forms_agree(self.name, want.commands)
        lines = list(want.commands)
        if not self._writes_short_beats:  # version 0.1.0 also sends a hint with each beat
            lines = [line for line in lines if short_beats.SHORT not in str(line[1])]
            lines += [("PUBLISH", "", "") for line in lines if short_beats.BEAT in str(line[1])]

        replaced: bytes | None = None

        def change(peer: SimulatedPeer) -> None:
            nonlocal replaced
            user = self._network.user(self.name, peer.name)
            for line in lines:
                reply = commands.expect_accepted(peer, user, line, self.name)
                if isinstance(reply, bytes):
                    replaced = reply

        wrote = self._alive(self._feed)
        self._network.write(
            self.name,
            want.peer,
            change,
            lambda: wrote(PeerWrote(want.peer, want.round, replaced)),
            self._alive(self._failure(want.peer, want.round)),
        )

    def _failure(self, peer: PeerId, number: int) -> Callable[[str], None]:
        return lambda kind: self._feed(events.PeerFailed(peer, number, kind))

    def _sign(self, command: Sign) -> None:
        body = canonical.load(command.payload, beat.BeatBody, beat.MAX_BYTES)
        checkers.check_signing(self._truth, self.name, body, self._stored())
        checkers.a6_processes_share_no_number(self._truth, self._scenario, self.name, body)
        covered = self._leaves(body)
        self.signed_ns.append(self._world.now_ns)
        self.beat_built(self)
        raw = sign(command.payload_type, command.payload, self._signer)
        # It vouches for what it saw, as of when it looked: however late it comes to its signature.
        dated_ns = self._misdated_ns(body)
        self._truth.beat_signed(raw, self._looked_ns, dated_ns=dated_ns, covers=covered)
        self._later(SIGN_NS, lambda: self._feed(Signed(raw)))

    def _leaves(self, body: beat.BeatBody) -> list[str]:
        """Return the names of the leaves of a beat, and record which group holds which."""
        tree, truth = self._issuer.tree, self._truth
        assert tree is not None, "built with the beat"
        parts = [(one.report.sha256, tree.nonces.get(one.key_id, b"")) for one in tree.members]
        checkers.a5_the_root_covers_its_members(body, parts)
        leaves = [truth.nonce_leaf(sha256, nonce) if nonce else sha256 for sha256, nonce in parts]
        for number, group in enumerate(tree.groups()):
            indexes = [
                at for at in range(len(tree.nonces)) if fleet_leaves.group_number(at) == number
            ]
            truth.groups[group] = (body.fleet.root, {at: leaves[at] for at in indexes})
        return leaves

    def _misdated_ns(self, body: beat.BeatBody) -> int:
        """Return the future date of a beat from a wrong clock, or 0.

        Until then nobody can tell it from one that is signed later.
        """
        dated_ns = body.issued_at * NS_PER_MS - TRUE_EPOCH_NS
        ahead_ns = dated_ns - self._looked_ns
        wrong = ahead_ns > self._scenario.skew_ms * NS_PER_MS and not self.clocks.wild
        return dated_ns if wrong else 0
