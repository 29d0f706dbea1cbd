"""Simulate what Redis peers hold, and how they lie about it.

The commands that reach a peer are in `pods/commands.py`.
"""

from collections.abc import Callable, Mapping
from random import Random
from typing import TYPE_CHECKING

from sidecar.core.instant import NS_PER_MS
from sidecar.core.lease.quorum import PeerId
from sidecar.core.peers import redis_keys
from tests.system.simulation.rounds import short_beats
from tests.system.simulation.world import World

if TYPE_CHECKING:
    from tests.system.simulation.pods.acl import Account

Found = Mapping[str, tuple[bytes, ...]]

MEMORY = 12  # how far back a stale read reaches, in writes of a key
TRUST = ":trust:"  # in the name of a trust document, which a liar that withholds one hides
LEAVES = ":leaves:"  # in the name of a hash of leaf groups, which a liar may replace as well
PROOF = ":proof:"  # in the name of a hash of proofs, which a liar may replace by claims
EXPIRING_MAX = 256  # keys with a lifetime that fit into the memory of a peer


class Library:
    """All values written to any peer or forged by attackers, for lying peers to serve."""

    def __init__(self) -> None:
        self.by_key: dict[str, list[bytes]] = {}
        self.forged: dict[str, list[bytes]] = {}

    def add(self, key: str, raw: bytes) -> None:
        """Add a value that was written to a peer."""
        known = self.by_key.setdefault(key, [])
        if raw not in known[-4:]:
            known.append(raw)

    def forge(self, key: str, raw: bytes) -> None:
        """Add a forged value, and for a beat also its short form."""
        self.forged.setdefault(key, []).append(raw)
        if short_beats.BEAT in key:
            self.forge(short_beats.short_key(key), short_beats.shorten(raw))

    def false_short_beat(self, key: str, rng: Random) -> bytes | None:
        """Return a short beat that is old, damaged, forged or of another issuer, or none."""
        known = self.by_key.get(key)
        if not known:
            return None
        foreign = [raws[-1] for name, raws in self.by_key.items() if short_beats.SHORT in name]
        damaged = short_beats.damage(known[-1], rng)
        forged = self.forged.get(key, known)[-1]
        return rng.choice((rng.choice(known), damaged, damaged, forged, rng.choice(foreign), None))

    def lie(self, kind: str, key: str, rng: Random) -> bytes | None:
        """Return a false value for a key, or None for a missing one."""
        if kind == "mixed":
            kind = rng.choice(("replay", "replay", "garbage", "forge", "mute"))
        if kind == "forge":
            forged = self.forged.get(key)
            return rng.choice(forged[-3:]) if forged else self._replay(key, rng)
        if kind == "replay":
            return self._replay(key, rng)
        return self._garbage(key, rng) if kind == "garbage" else None

    def _replay(self, key: str, rng: Random) -> bytes | None:
        if not self.by_key:
            return None  # nothing has been written yet
        if rng.random() < 0.2:  # something that was published under another key
            key = rng.choice(list(self.by_key))
        known = self.by_key.get(key)
        if not known:
            return None
        return rng.choice(known[-MEMORY:] if rng.random() < 0.8 else known)

    def _garbage(self, key: str, rng: Random) -> bytes:
        raw = self._replay(key, rng)
        if not raw or rng.random() < 0.3:
            return rng.randbytes(rng.randrange(200))
        where = rng.randrange(len(raw))
        return raw[:where] + bytes((raw[where] ^ (1 << rng.randrange(8)),)) + raw[where + 1 :]


class SimulatedPeer:
    """A Redis server that remembers its earlier values.

    Attributes:
        lie: How it lies to readers now, or nothing.
        raided: Whether a thief has write access to it.
        restarts: How often all its connections have ended.
        evicted_ns: True time at which it last evicted keys, -1 for never.
        troubled_ns: True time at which it last lost something or stopped lying, -1 for never.
        published: Takes each message on the channel.
        order_stored: Told of each value that is added to the hash of halts.
        accounts: Its accounts by name, or None if it permits everything to everybody.
        misleads: Takes the key and the value of a pod, and returns what an authority is told.
    """

    def __init__(self, name: PeerId, library: Library, world: World) -> None:
        self.name = name
        self.world = world
        self.lie = ""
        self.raided = False
        self.restarts = 0
        self.evicted_ns = -1
        self.troubled_ns = -1
        self.published: Callable[[PeerId, bytes], None] = lambda *_: None
        self.order_stored: Callable[[PeerId, bytes], None] = lambda *_: None
        self.accounts: Mapping[str, Account] | None = None
        self.misleads: Callable[[str, bytes], bytes] | None = None
        self._library = library
        self._expires_ns: dict[str, int] = {}  # the key that was written last comes last
        self._strings: dict[str, list[bytes]] = {}
        self._hashes: dict[str, dict[str, bytes]] = {}

    def put(self, key: str, raw: bytes) -> None:
        """SET."""
        self._library.add(key, raw)
        known = self._strings.setdefault(key, [])
        known.append(raw)
        del known[:-MEMORY]

    def put_beat(self, key: str, raw: bytes) -> None:
        """SET a beat that somebody else has signed with the key, mostly also in the short form."""
        self.put(key, raw)
        if self.world.rng.random() < 0.8:
            self.put(short_beats.short_key(key), short_beats.shorten(raw))

    def put_field(self, key: str, field: str, raw: bytes) -> None:
        """HSET. The field is stored under a name of its own as well, for reading it alone."""
        self._library.add(key, raw)
        self._hashes.setdefault(key, {})[field] = raw
        self.put(redis_keys.field_name(key, field), raw)
        if key.endswith(":halts"):
            self.order_stored(self.name, raw)

    def announce(self, key: str = "", content: bytes = b"") -> None:
        """PUBLISH. A lying peer replaces the content with a false value for its key."""
        if content and self.lie in ("mixed", "replay", "garbage", "forge"):
            content = self._library.lie(self.lie, key, self.world.rng) or b""
        self.published(self.name, content)

    def drop_field(self, key: str, field: str) -> None:
        """HDEL."""
        self._hashes.get(key, {}).pop(field, None)
        self._strings.pop(redis_keys.field_name(key, field), None)

    def drop(self, key: str) -> None:
        """DEL."""
        self._strings.pop(key, None)
        self._expires_ns.pop(key, None)
        for field in tuple(self._hashes.pop(key, {})):
            self._strings.pop(redis_keys.field_name(key, field), None)

    def put_expiring(self, key: str, raw: bytes, lifetime_ms: int) -> None:
        """PSETEX. If the memory is full, the key that was written least recently is evicted."""
        self.put(key, raw)
        self._expires_ns.pop(key, None)
        self._expires_ns[key] = self.world.now_ns + lifetime_ms * NS_PER_MS
        if len(self._expires_ns) > EXPIRING_MAX:
            self.evicted_ns = self.world.now_ns
            self.drop(next(iter(self._expires_ns)))

    def evict(self) -> None:
        """Remove about half of the keys that have a lifetime, however recently they were used."""
        self.troubled_ns = self.evicted_ns = self.world.now_ns
        for key in tuple(self._expires_ns):
            if self.world.rng.random() < 0.5:
                self.drop(key)

    def history(self, key: str) -> list[bytes]:
        """Return the latest values of a string, the current one last."""
        if key in self._expires_ns and self._expires_ns[key] <= self.world.now_ns:
            self.drop(key)
        return self._strings.get(key, [])

    def keys(self, start: str) -> list[str]:
        """Return the names of the strings that begin with a text."""
        names = [key for key in self._strings if key.startswith(start) and "\n" not in key]
        return [key for key in names if self.history(key)]

    def fields(self, key: str) -> Mapping[str, bytes]:
        """Return the fields of a hash with their values."""
        return self._hashes.get(key, {})

    def values(self, key: str) -> list[bytes]:
        """HVALS."""
        return list(self._hashes.get(key, {}).values())

    def wipe(self, now_ns: int) -> None:
        """Restart without persistence."""
        self.troubled_ns = now_ns
        self.restarts += 1
        self._strings.clear()
        self._hashes.clear()
        self._expires_ns.clear()

    def lose_newest(self, key: str) -> None:
        """Crash, and come back without the newest field of a hash, which was not on the disk."""
        self.troubled_ns = self.world.now_ns
        self.restarts += 1
        for field in tuple(self.fields(key))[-1:]:
            self.drop_field(key, field)

    def begin_lie(self, lie: str) -> None:
        """Lie in another way, or not at all. Another server takes the place of one that lied."""
        if self.lie:
            self.troubled_ns = self.world.now_ns
            self.restarts += 1
        self.lie = lie

    def tamper(self, key: str, raw: bytes | None) -> None:
        """Change a value directly; None deletes it."""
        if key in self._hashes:
            fields = tuple(self._hashes[key])
            self.drop(key)
            self._hashes[key] = {} if raw is None else {"tampered": raw}
            if raw is not None:
                for field in fields:
                    self._strings[redis_keys.field_name(key, field)] = [raw]
        else:
            self._strings[key] = [] if raw is None else [raw]

    def get(
        self, strings: tuple[str, ...], hashes: tuple[str, ...], rng: Random, *, stale: bool
    ) -> dict[str, tuple[bytes, ...]]:
        """Return the current value or an earlier one."""
        found: dict[str, tuple[bytes, ...]] = {}
        for key in strings:
            known = self.history(key)
            if known:
                found[key] = (rng.choice(known) if stale else known[-1],)
        for key in hashes:
            values = tuple(self._hashes.get(key, {}).values())
            found[key] = values[: rng.randint(0, len(values))] if stale else values
        return found

    def misstate(
        self, strings: tuple[str, ...], hashes: tuple[str, ...], rng: Random
    ) -> dict[str, tuple[bytes, ...]]:
        """Return false values."""
        if self.lie == "withhold":
            honest = self.get(strings, hashes, rng, stale=False)
            return {key: values for key, values in honest.items() if TRUST not in key}
        if self.lie == "hide-orders":  # never drawn; a planted bug needs it
            return self.get(strings, (), rng, stale=False)
        if self.lie == "short-beats":
            honest = self.get(strings, hashes, rng, stale=False)
            # A sidecar reads the short form alone only after it was right.
            for key in (key for key in strings if short_beats.SHORT in key and rng.random() < 0.4):
                said = self._library.false_short_beat(key, rng)
                honest[key] = () if said is None else (said,)
            return honest
        if self.lie == "cover":
            honest = self.get(strings, hashes, rng, stale=False)
            claims = self._library.forged
            proofs = [key for key in strings if PROOF in key or LEAVES in key]
            return honest | {key: (claims[key][-1],) for key in proofs if key in claims}
        found: dict[str, tuple[bytes, ...]] = {}
        for key in strings:
            said = self._library.lie(self.lie, key, rng)
            if said is not None:
                found[key] = (said,)
        for key in hashes:
            said_all = (self._library.lie(self.lie, key, rng) for _ in range(rng.randint(0, 3)))
            found[key] = tuple(said for said in said_all if said is not None)
        return found
