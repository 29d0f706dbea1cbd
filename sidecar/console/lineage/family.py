"""The family of a decision: its oldest ancestor, and all descendants of that ancestor.

This is what `epochgate audit lineage` prints for the oldest ancestor (`audit/read/lineage.py`). As
there, a parent that no log contains is a member without a record, and a circle of parents is cut
where it returns to a member. Nothing here is recursive, because a chain may be very long.
"""

import sqlite3
from collections.abc import Iterator
from dataclasses import dataclass, field

MEMBERS_MAX = 50_000
ANCESTORS_MAX = 10_000
PARENTS_PER_QUERY = 500
OPEN_MAX = 40  # a family of up to this size is not folded
SHOWN_ANCESTORS_MAX = 20
FIRST_CHILDREN = 20
MORE_CHILDREN = 100

_COLUMNS = "id, n, parent, ts, coalesce(dur_us, 0), denied, instance"


@dataclass(slots=True, eq=False)
class Member:
    """One decision of a family.

    Attributes:
        id: Its ID.
        n: Its key in the index; None if no log contains it.
        parent_id: The parent that its record names.
        children: Its children, oldest first.
        below: Number of its descendants.
        denied_below: How many of these are denials.
    """

    id: str
    n: int | None = None
    parent_id: str | None = None
    ts: int = 0
    dur_us: int = 0
    denied: int = 0
    instance: str = ""
    children: list["Member"] = field(default_factory=list)
    below: int = 0
    denied_below: int = 0


@dataclass(frozen=True, slots=True)
class Family:
    """A tree of decisions.

    Attributes:
        path: The ancestors of the chosen decision, oldest first, and then this decision.
        members: All members by ID.
        is_complete: False if the family is larger than the limits.
    """

    path: list[Member]
    members: dict[str, Member]
    is_complete: bool

    @property
    def has_cycle(self) -> bool:
        """Whether the first member names one of its own descendants as its parent."""
        return self.path[0].parent_id in self.members

    def first_view(self) -> list[tuple[Member, Member | None]]:
        """Return the members to show at first, each with the member above it; parents are first."""
        if len(self.members) <= OPEN_MAX:
            return [(self.path[0], None), *_below(self.path[0])]
        path = self.path[-SHOWN_ANCESTORS_MAX - 1 :]
        children = [(child, path[-1]) for child in path[-1].children[:FIRST_CHILDREN]]
        return [*zip(path, [None, *path], strict=False), *children]


def find(connection: sqlite3.Connection, decision_id: str) -> Family | None:
    """Return the family of a decision, or None if no record has or names this ID."""
    members: dict[str, Member] = {}
    name: str | None = decision_id
    while name is not None and name not in members and len(members) < ANCESTORS_MAX:
        row = connection.execute(
            f"SELECT {_COLUMNS} FROM decisions INDEXED BY by_id WHERE id = ? AND NOT is_copy "  # noqa: S608
            "ORDER BY n LIMIT 1",
            (name,),
        ).fetchone()
        members[name] = Member(name) if row is None else Member(*row)
        name = members[name].parent_id
    is_complete = name is None or name in members
    path = list(members.values())[::-1]
    for parent, child in zip(path, path[1:], strict=False):  # noqa: RUF007
        parent.children.append(child)
    # If the family is too large, the descendants of the chosen decision matter most.
    is_complete &= _add_descendants(connection, members, path[-1:])
    is_complete &= _add_descendants(connection, members, path[:-1])
    if path[-1].n is None and not path[-1].children:
        return None
    for member, parent in reversed(list(_below(path[0]))):
        parent.below += 1 + member.below
        parent.denied_below += member.denied + member.denied_below
    return Family(path, members, is_complete)


def _add_descendants(
    connection: sqlite3.Connection, members: dict[str, Member], waiting: list[Member]
) -> bool:
    """Add the descendants of some members, and return whether all of them had room."""
    while waiting:
        parents, waiting = waiting[:PARENTS_PER_QUERY], waiting[PARENTS_PER_QUERY:]
        rows = connection.execute(
            f"SELECT {_COLUMNS} FROM decisions INDEXED BY by_parent "  # noqa: S608
            f"WHERE parent IN ({','.join('?' * len(parents))}) AND NOT is_copy",
            [parent.id for parent in parents],
        )
        for row in rows:
            if row["id"] in members:
                continue
            if len(members) >= MEMBERS_MAX:
                return False
            child = members[row["id"]] = Member(*row)
            members[row["parent"]].children.append(child)
            waiting.append(child)
        for parent in parents:
            parent.children.sort(key=lambda child: (child.ts, child.n or 0))
    return True


def _below(top: Member) -> Iterator[tuple[Member, Member]]:
    """Yield each descendant with its parent, level by level."""
    parents = [top]
    for parent in parents:
        parents += parent.children
        yield from ((child, parent) for child in parent.children)
