"""One difference between two epochs, with its effect and as a sentence for a signer."""

from dataclasses import dataclass
from enum import Enum
from typing import Literal

from sidecar.core.wording import format_time_ms
from sidecar.policy.diff.differences import Change
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE, TIGHTENS
from sidecar.policy.diff.rollout_variants import split_place

UNREAD = "not compared"  # `what` of a change whose `after` says why it could not be compared
STATED = "stated"  # `what` of content for which no earlier epoch is known

# The names of `epoch_diff`, which `-o json` prints, in words.
_SUBJECTS = {
    "services": "the list of services",
    "regions": "the list of regions",
    "tenants": "the list of tenants",
    "instances": "the list of instances",
    "code": "the required digest of the code",
    "image": "the required digest of the image",
    "configuration": "the required digest of the configuration",
    "max unacked": "the time that reports may go unacknowledged",
    "max diverged": "the number of instances that may diverge",
    "log unsigned": "the time that audit records may go unsigned",
    "log unacked": "the time that audit records may go without witnesses",
    "life": "the lifetime of the epoch",
    "entry": "the entry with settings of its own",
    "name": "the name",
    "order": "the order",
    "exempt target": "an exempt target",
}
MARKS = {LOOSENS: "looser", TIGHTENS: "stricter", EITHER: "unclear", NONE: "neutral"}


class Looser(Enum):
    """Whether an epoch permits more, or requires less, than the one before it."""

    YES = "yes"
    NO = "no"
    UNKNOWN = "cannot tell"


LooserWord = Literal["yes", "no", "cannot tell"]  # the values of `Looser`, for JSON


@dataclass(frozen=True, slots=True)
class Finding:
    """One difference. Its texts come from the signed files, and are not escaped.

    Attributes:
        services: The services whose entries differ; empty for the default and for shared fields.
        part: epoch, policy, routes or profile.
        change: The difference. Its effect is `loosens` if anything is relaxed for certain, also if
            something else is restricted with it.
    """

    services: tuple[str, ...]
    part: str
    change: Change

    @property
    def mark(self) -> str:
        """The effect in one word: looser, stricter, unclear or neutral."""
        return MARKS[self.change.effect]

    @property
    def sentence(self) -> str:
        """A text such as `In rule chat, paths gains /v1/embeddings.`."""
        change = self.change
        if change.what == UNREAD:
            return f"This cannot be compared, because {change.after}."
        pods, where = split_place(change.where)
        owner, _, field = where.rpartition(": ")
        subject = f"in {owner}, {field}" if owner else _SUBJECTS.get(field, field)
        if self.part == "epoch" and field.startswith("file "):
            subject = f"the required digest of {field}"
        subject = f"for {pods}, {subject}" if pods else subject
        return f"{subject[0].upper()}{subject[1:]} {_predicate(change)}."

    def as_json(self) -> dict[str, object]:
        """Return the fields for `-o json`."""
        return {
            "services": list(self.services),
            "part": self.part,
            "effect": self.mark,
            "text": self.sentence,
        }


def _predicate(change: Change) -> str:
    before, after = change.before, change.after
    if change.what == STATED:
        return f"is: {after}"
    if change.what in ("added", "removed"):
        return f"is {change.what}: {after or before}".removesuffix(": ")
    if before and after:
        return f"changes from {before} to {after}"
    if change.what == "moved":
        return f"changes for {before}"
    return f"gains {after}" if after else f"loses {before}" if before else "changes"


def time_text(wall_ms: int) -> str:
    """Return a signed time to the second, also one after the year 9999, which a draft can state."""
    return format_time_ms(wall_ms - wall_ms % 1000).replace(".000Z", "Z")
