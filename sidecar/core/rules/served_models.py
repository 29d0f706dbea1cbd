"""The models that a route serves according to the signed route table, and their other names."""

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Annotated

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.core.canonical import Strict
from sidecar.core.request import model_names
from sidecar.core.request.model_names import Spelling

# As in the scope of a halt: visible ASCII without commas.
ModelName = Annotated[str, msgspec.Meta(pattern=r"\A[!-+\--~](?:[ -+\--~]{0,254}[!-+\--~])?\Z")]
_Names = Annotated[tuple[ModelName, ...], msgspec.Meta(min_length=1)]


class ServedModelBody(Strict, frozen=True):
    """One model of a route.

    Attributes:
        name: Its name.
        aliases: Other names that the service takes for it.
        uses: Other listed models that may run for it, such as its fallback or an adapter's base.
    """

    name: ModelName
    aliases: _Names | UnsetType = UNSET
    uses: _Names | UnsetType = UNSET


class ServedModels:
    """The compiled list of one route. Its methods return the `name` of models, never an alias.

    Attributes:
        only: The model that runs whatever a request says, or None.
    """

    __slots__ = ("_names", "_uses", "only")

    def __init__(self, models: Sequence[ServedModelBody], *, is_only: bool = False) -> None:
        self._names = {
            one.name.encode(): [name.encode() for name in (one.name, *(one.aliases or ()))]
            for one in models
        }
        self._uses = {
            one.name.encode(): [name.encode() for name in one.uses or ()] for one in models
        }
        self.only = models[0].name.encode() if is_only else None

    @property
    def names(self) -> tuple[bytes, ...]:
        """All names and aliases."""
        return tuple(name for names in self._names.values() for name in names)

    def run_for(self, name: bytes, spelling: Spelling) -> tuple[bytes, ...]:
        """Return the models that may run for a name; none if the list does not have the name."""
        if self.only is not None:
            return (self.only,)
        found = list(_by_spelling(self, spelling).get(spelling.normal(name), ()))
        for model in found:  # it grows meanwhile
            found += [used for used in self._uses[model] if used not in found]
        return tuple(found)

    def stopped_by(self, halted: frozenset[bytes], spelling: Spelling) -> frozenset[bytes]:
        """Return the models that halts of these names stop."""
        return _stopped_by(self, halted, spelling)

    def named_by(self, names: Iterable[bytes], spelling: Spelling) -> frozenset[bytes]:
        """Return the models that have one of these names, in a spelling of the service."""
        known = _by_spelling(self, spelling)
        return frozenset(model for name in names for model in known.get(spelling.normal(name), ()))

    def entries(self) -> Iterable[tuple[bytes, Sequence[bytes]]]:
        """Return each model with all its names."""
        return self._names.items()


def problems(models: Sequence[ServedModelBody]) -> list[str]:
    """Return all problems of a list of models, for the author of the route table."""
    found: list[str] = []
    seen: set[str] = set()
    own = {one.name for one in models}
    for one in models:
        for name in (one.name, *(one.aliases or ())):
            if name in seen:
                found.append(f"the name {name!r} is used twice")
            seen.add(name)
        found += [
            f"{one.name!r} uses {name!r}, which is not the name of a listed model"
            for name in one.uses or ()
            if name not in own
        ]
    return found


@lru_cache(maxsize=64)
def _by_spelling(models: ServedModels, spelling: Spelling) -> dict[bytes, list[bytes]]:
    found: dict[bytes, list[bytes]] = {}
    for model, names in models.entries():
        for name in {spelling.normal(name) for name in names}:
            found.setdefault(name, []).append(model)
    return found


@lru_cache(maxsize=64)
def _stopped_by(
    models: ServedModels, halted: frozenset[bytes], spelling: Spelling
) -> frozenset[bytes]:
    known = _by_spelling(models, spelling)
    stopped: set[bytes] = set()
    for name in halted:
        loose = model_names.loose(spelling.normal(name))
        # A listed name means that model alone. Any other name stops all that it could mean.
        meant = [one for one in known if model_names.loose(one) == loose] or [
            one for one in known if model_names.covers(name, one, spelling)
        ]
        stopped.update(model for one in meant for model in known[one])
    return frozenset(stopped)
