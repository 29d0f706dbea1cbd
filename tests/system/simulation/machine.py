"""Simulate a machine with two clocks, a disk, and a process that is paused, killed and restarted.

* A pause stops the process between two events or between two commands of one event. Timers, replies
  and requests are queued and handled afterwards in any order, while the clocks continue. A
  suspended machine looks the same to the process. If a virtual machine is stopped, its clocks stop
  as well.
* A write without a result when the machine dies may be lost, complete or partial. A confirmed write
  is on the disk.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

from sidecar.core.follower import events as ev
from sidecar.core.instant import NS_PER_MS
from tests.system.simulation import fresh
from tests.system.simulation.clocks import NodeClocks
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.world import World

HISTORY = 4  # files kept from before, for who restores an old one
CREEP_MS = fresh.STEP_MS // 2  # from one tick to the next: no step that a sidecar would notice

T = TypeVar("T")
Action = Callable[[], None]
Answer = ev.Stored | ev.StoreFailed


class Machine:
    """The common part of simulated sidecars and authorities.

    Attributes:
        name: In the trace.
        clocks: Its clocks.
        disk: The one file that it keeps, None while there is none.
        torn: Whether that file is neither what was there before nor what was to be.
        is_old: Whether the process behaves as version 0.1.0.
        up: Whether the process runs (perhaps paused).
        stopped: Whether operators have stopped it, so that it does not start again by itself.
        faulty: Whether stores may fail.
        troubled_ns: True time at which it last died, was paused, began anew or failed to store.
    """

    def __init__(self, name: str, world: World, scenario: Scenario, clocks: NodeClocks) -> None:
        self.name = name
        self.clocks = clocks
        self.disk: bytes | None = None
        self.torn = False
        self.is_old = False
        self.up = False
        self.stopped = False
        self.faulty = True
        self.troubled_ns = 0
        self._world = world
        self._scenario = scenario
        self._life = 0
        self._paused = 0  # how many pauses are on
        self._waiting: list[Action] = []
        self._rest: Action | None = None  # of an event that a pause cut in two
        self._interrupt: Action | None = None  # strikes in the middle of the next event
        self._pending: bytes | None = None  # written and not yet durable
        self._history: list[bytes] = []

    # -- the process -----------------------------------------------------------------------------

    @property
    def is_paused(self) -> bool:
        """Whether the process is paused or its machine is stopped."""
        return bool(self._paused)

    def die(self) -> None:
        """Kill the process. A write in progress may be lost, complete or partial."""
        self._say("dies")
        self.up = False
        self.troubled_ns = self._world.now_ns
        self._life += 1
        self._waiting = []
        self._rest = self._interrupt = None
        if self._pending is not None:
            self._tear(self._pending)
            self._pending = None

    def stop(self) -> None:
        """End the process until operators start it again."""
        self.stopped = True
        if self.up:
            self.die()

    def _tear(self, body: bytes) -> None:
        rng = self._world.rng
        if rng.random() >= self._scenario.torn_rate:
            return  # lost
        cut = rng.randrange(len(body) + 1)
        old = self.disk or b""
        torn = rng.choice((body[:cut], body[:cut] + bytes(len(body) - cut), body[:cut] + old[cut:]))
        self.torn = torn not in (self.disk, body)
        self.disk = torn
        self._say(f"leaves a file {'torn' if self.torn else 'whole'} after {cut} bytes")

    def pause(self, for_ns: int) -> None:
        """Pause the process for a while, at once or during its next event."""
        if not self.up:
            return
        if self._world.rng.random() < 0.5:
            self._stop_for(for_ns)
        else:
            self._interrupt = partial(self._stop_for, for_ns)

    def stop_machine(self, for_ns: int, *, synced: bool) -> None:
        """Stop a virtual machine with its clocks, and correct the wall clock afterwards.

        Args:
            for_ns: How long.
            synced: Whether that is done before the process goes on, or a while later.
        """
        later_ns = 0 if synced else int(self._world.rng.random() * 3 * for_ns)
        self._say(f"stands still, wall clock right {later_ns / NS_PER_MS:.3f} ms later")
        self.clocks.stand_still(for_ns)
        self._world.after(for_ns + later_ns, self.clocks.put_right)
        self._stop_for(for_ns)

    def _stop_for(self, for_ns: int) -> None:
        self._say(f"is paused for {for_ns / NS_PER_MS:.3f} ms")
        self._paused += 1
        self._world.after(for_ns, self._go_on)

    def _when_it_runs(self, action: Action) -> None:
        """Call a function once the machine runs."""
        if self._paused:
            self._rest = action
        else:
            action()

    def _go_on(self) -> None:
        self._paused -= 1
        self.troubled_ns = self._world.now_ns
        if self._paused:
            return
        rest, self._rest = self._rest, None
        waiting, self._waiting = self._waiting, []
        if rest is not None:
            rest()
        self._world.rng.shuffle(waiting)
        for action in waiting:
            self._now_or_later(self._life, action)

    def _now_or_later(self, life: int, action: Action) -> None:
        if self._life != life:
            return
        if self._paused:
            self._waiting.append(action)
        else:
            action()

    def _later(self, delay_ns: int, action: Action) -> None:
        """Call a function later, after a pause, and not at all if the process has died."""
        life = self._life

        def due() -> None:
            if self._life == life and not self._paused:
                action()
            else:
                self._now_or_later(life, action)

        self._world.after(delay_ns, due)

    def _alive(self, action: Callable[[T], None]) -> Callable[[T], None]:
        """Return a callback with the same rules."""
        life = self._life

        def called(value: T) -> None:
            if self._life == life and not self._paused:
                action(value)
            else:
                self._now_or_later(life, lambda: action(value))

        return called

    def _carry_out(
        self, commands: Sequence[T], execute: Callable[[T], None], then: Action | None = None
    ) -> None:
        """Run commands in order; the process may be paused between two of them."""
        for number, command in enumerate(commands):
            if self._interrupt is not None and self._world.rng.random() < 0.5:
                strike, self._interrupt = self._interrupt, None
                strike()
                self._rest = partial(self._carry_out, commands[number:], execute, then)
                return
            execute(command)
        if then is not None:
            then()

    # -- the wall clock ----------------------------------------------------------------------------

    def misset_clock(self) -> None:
        """Set the wall clock to a wrong time, and correct it after a while."""
        rng, ttl_ns = self._world.rng, self._scenario.ttl_ms * NS_PER_MS
        self.clocks.set_wall(int(rng.uniform(-3, 3) * ttl_ns))
        self._say(f"has a wrong wall clock: {self.clocks.now().wall}")
        self._world.after(int(rng.uniform(0.1, 3) * ttl_ns), self.clocks.put_right)

    def creep_back(self) -> None:
        """Set the wall clock back repeatedly, by less than a clock step."""
        rng, scenario = self._world.rng, self._scenario
        steps = rng.randint(2, 3 * scenario.ttl_ms // CREEP_MS)
        self._say(f"its wall clock creeps back {steps} times")

        def creep(left: int) -> None:
            if left == 0 or not self.faulty:
                self.clocks.put_right()
                return
            self.clocks.set_wall(self.clocks.offset_ns - CREEP_MS * NS_PER_MS)
            self._world.after(fresh.TICK_MS * NS_PER_MS, lambda: creep(left - 1))

        creep(steps)

    # -- the disk --------------------------------------------------------------------------------

    def _store(self, store: ev.Store, answered: Callable[[Answer], None]) -> None:
        rng = self._world.rng
        half_ns = int(rng.expovariate(2 / self._scenario.store_ms) * NS_PER_MS)
        fails = self.faulty and rng.random() < self._scenario.store_failure_rate
        if fails:
            self.troubled_ns = self._world.now_ns
        lands = not fails or rng.random() < 0.5  # an error does not say that nothing was written
        answer = (ev.StoreFailed if fails else ev.Stored)(store.generation)
        life = self._life
        self._pending = store.body

        def landed() -> None:
            if self._life != life:
                return
            self._pending = None
            if lands:
                self._history = [*self._history, store.body][-HISTORY:]
                self.disk = store.body
            self._later(half_ns, lambda: answered(answer))

        self._world.after(half_ns, landed)

    def _say(self, what: str) -> None:
        self._world.say(self.name, what)
