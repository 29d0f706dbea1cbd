"""The ways in which people write durations, sizes, booleans and fixed words.

A spelling is read if it has one meaning: `500 ms`, `0.5s`, `1m30s`, `64Mi`, `No`, `INFO`. Others
are refused with the cause: `1M` (minute or month), `64MB` (1000 or 1024), `1,500ms`.

The JSON Schemas are made from the same tables, so they accept whatever is read.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction
from typing import Any

_AMOUNT = r"(?:[0-9]{1,15}(?:\.[0-9]{1,9})?|\.[0-9]{1,9})"
_TERM = re.compile(rf"({_AMOUNT})\s*([^\W\d_]*)\s*")
_THOUSANDS = re.compile(r"[1-9][0-9]{0,2}\.[0-9]{3}")  # as German writes 2000
_SYNONYMS = {"warn": "warning"}

FLAGS = {
    **dict.fromkeys(("true", "yes", "on", "1"), True),
    **dict.fromkeys(("false", "no", "off", "0"), False),
}


@dataclass(frozen=True, slots=True)
class Quantity:
    """A kind of number with a unit.

    Attributes:
        wanted: Describes valid values in messages.
        smallest: Name of the unit in which values are returned.
        units: The value of each unit, by its name in lower case.
        ambiguous: Patterns of units with two meanings, and what to tell the user.
    """

    wanted: str
    smallest: str
    units: Mapping[str, int]
    ambiguous: Mapping[str, str] = field(default_factory=dict)

    def read(self, text: str) -> int:
        """Return the value in the smallest unit.

        Raises:
            ValueError: The text is invalid or ambiguous. The message says why.
        """
        text = text.strip()
        if text == "0":
            return 0
        if "," in text:
            raise self._error("write the number without a comma, and a fraction with a point")
        if not text or _TERM.sub("", text):
            raise ValueError(f"must be {self.wanted}")
        terms = [(amount, self._factor(unit)) for amount, unit in _TERM.findall(text)]
        factors = [factor for _, factor in terms]
        if factors != sorted(set(factors), reverse=True):
            raise self._error("write each unit once, the largest first")
        if factors[-1] == 1 and _THOUSANDS.fullmatch(terms[-1][0]):
            raise self._error(f"write {self.smallest} without a point")
        total = sum(Fraction(amount) * factor for amount, factor in terms)
        if total != int(total):
            raise self._error(f"it is not a whole number of {self.smallest}")
        return int(total)

    def schema(self, *, zero: bool) -> dict[str, Any]:
        """Return the JSON Schema of what `read` reads; `zero` says whether the value may be 0."""
        terms = rf"({_AMOUNT}\s*({_any_case(self.units)})\s*)+"
        text = {"type": "string", "pattern": rf"^\s*(0\s*|{terms})$"}
        # YAML reads 0 without a unit as an integer.
        return (
            {"anyOf": [text, {"const": 0}]} if zero else {**text, "not": {"pattern": "^[^1-9]*$"}}
        )

    def _factor(self, unit: str) -> int:
        for form, why in self.ambiguous.items():
            if re.fullmatch(form, unit):
                raise self._error(why.format(unit=unit, first=unit[0].upper()))
        if unit.lower() not in self.units:
            raise self._error("unknown unit" if unit else "the unit is missing")
        return self.units[unit.lower()]

    def _error(self, why: str) -> ValueError:
        return ValueError(f"must be {self.wanted}: {why}")


def _each(values: Mapping[str, int]) -> dict[str, int]:
    return {name: value for names, value in values.items() for name in names.split()}


DURATION = Quantity(
    "a duration like 250ms, 4s or 2m",
    "milliseconds",
    _each(
        {
            "ms msec millisecond milliseconds": 1,
            "s sec secs second seconds": 1000,
            "m min mins minute minutes": 60_000,
            "h hr hrs hour hours": 3_600_000,
            "d day days": 86_400_000,
            "w week weeks": 604_800_000,
        }
    ),
    {
        "M": "M can mean minutes or months; write m for minutes, or days such as 30d",
        "(?i)mo|months?|y|years?": "months and years differ in length; write days, such as 365d",
    },
)
SIZE = Quantity(
    "a size like 512B, 64KiB or 1MiB",
    "bytes",
    _each({"b byte bytes": 1, "ki kib": 2**10, "mi mib": 2**20, "gi gib": 2**30, "ti tib": 2**40}),
    {"(?i)[kmgt]b?": "{unit} can mean a power of 1000 or of 1024; write {first}iB for 1024"},
)
RATE = Quantity("a rate like 2000ppm", "parts per million", {"ppm": 1})


def word(text: str, known: Iterable[str]) -> str | None:
    """Return the known word that a text spells, in upper or lower case, or None."""
    typed = text.strip().lower()
    return next((one for one in known if one.lower() in (typed, _SYNONYMS.get(typed))), None)


def word_schema(known: Sequence[str]) -> dict[str, Any]:
    """Return the JSON Schema of what `word` reads. Editors suggest the words in `enum`."""
    synonyms = [other for other, meant in _SYNONYMS.items() if meant in known]
    return {"anyOf": [{"enum": list(known)}, _text_schema([*known, *synonyms])]}


def flag_schema() -> dict[str, Any]:
    """Return the JSON Schema of the words in `FLAGS`."""
    return {"anyOf": [{"type": "boolean"}, {"enum": [0, 1]}, _text_schema(FLAGS)]}


def count_schema(least: int, most: int) -> dict[str, Any]:
    """Return the JSON Schema of a whole number, which templates often put in quotes."""
    quoted = r"^\s*(0|[1-9][0-9_]*)\s*$"
    return {"type": ["integer", "string"], "minimum": least, "maximum": most, "pattern": quoted}


def _text_schema(words: Iterable[str]) -> dict[str, Any]:
    return {"type": "string", "pattern": rf"^\s*({_any_case(words)})\s*$"}


def _any_case(words: Iterable[str]) -> str:
    """Return a pattern for any of the words. JSON Schema has no flag that ignores case."""
    return re.sub("[a-z]", lambda one: f"[{one[0].upper()}{one[0]}]", "|".join(words).lower())
