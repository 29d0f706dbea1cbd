"""What a signer needs to know of an epoch, as data, worked out from the signed bytes alone.

`review_epoch` is the place that decides whether an epoch is looser than the one before it. It reads
no peer, file or clock.

Rules:

* The answer is `yes` if one difference loosens, whatever the others do. It is `no` only if every
  difference could be compared, and none of them can loosen.
* A renewal with the same lifetime is not looser, although it ends later.
* No text is escaped here. That is the task of the code that prints it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

import msgspec
from msgspec import UNSET

from sidecar.authority.signing import epoch_plan
from sidecar.authority.signing.epoch_plan import DENY_ALL_PLAN
from sidecar.core import canonical
from sidecar.core.expiry import DAY_MS
from sidecar.core.objects import epoch
from sidecar.core.objects.epoch import Predicate
from sidecar.core.objects.services import NO_ENTRY
from sidecar.core.rules import enforcement
from sidecar.core.rules.enforcement import FindBlob
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE
from sidecar.policy.diff.findings import STATED, UNREAD, Finding, Looser, time_text
from sidecar.policy.diff.net_effect import CheckTexts
from sidecar.policy.diff.plain_words import loosening_clause
from sidecar.policy.diff.rollout_variants import split_place
from sidecar.policy.diff.signed_differences import FILES, checked_lookup, compare_signed
from sidecar.runtime.config.units import show_duration

NAMES_MAX = 20  # services in one sentence

_PARTS = {"epoch": "settings", "policy": "policy", "routes": "routes", "profile": "profile"}
_NOTHING = {canonical.digest(raw): raw for raw in (DENY_ALL_PLAN.policy, DENY_ALL_PLAN.routes)}


@dataclass(frozen=True, slots=True)
class Review:
    """What an epoch changes.

    Attributes:
        epoch: Its signed fields. `reason` is the claim of whoever drafted it.
        sha256: The digest of the bytes that are signed.
        is_compared: Whether the findings are differences to the epoch before. If not, they list
            what the epoch contains, without effects.
        findings: All differences.
        looser: Whether the epoch permits more or requires less than the one before.
        doubts: Why differences could not be judged, each as the end of "because ...".
        services: The services that the differences concern, in words.
        enforcement: Whether the policies are enforced or only observed.
    """

    epoch: Predicate
    sha256: str
    is_compared: bool
    findings: tuple[Finding, ...]
    looser: Looser
    doubts: tuple[str, ...]
    services: str
    enforcement: enforcement.Enforcement

    @property
    def title(self) -> str:
        """A text such as `Epoch 2 of domain prod, which follows epoch 1`."""
        seq = self.epoch.seq
        follows = "the first one" if seq == 1 else f"which follows epoch {seq - 1}"
        return f"Epoch {seq} of domain {self.epoch.domain}, {follows}"

    @property
    def verdict(self) -> str:
        """Whether the epoch is looser: `yes, ...`, `no` or `cannot tell, because ...`."""
        if self.looser is Looser.UNKNOWN:
            return f"cannot tell, because {'; and '.join(self.doubts)}"
        if self.looser is Looser.NO:
            return "no" if self.is_compared else "no, because there is no earlier epoch"
        places = (_place(one) for one in self.findings if one.change.effect is LOOSENS)
        return f"yes, in {_list([*dict.fromkeys(places)])}"

    @property
    def loosened(self) -> tuple[str, ...]:
        """What is looser, each as the end of "The epoch ...", in words that need no manual."""
        return _clauses(self.findings)

    @property
    def facts(self) -> list[tuple[str, str]]:
        """Label and text of everything that is shown beside the findings."""
        new = self.epoch
        life_ms = max(0, new.not_after - new.issued_at)
        days, rest_ms = divmod(life_ms, DAY_MS)
        life = f"{days} days" if days > 1 and not rest_ms else show_duration(life_ms)
        rows = [
            ("Looser", self.verdict),
            ("Services", self.services),
            (
                "Policy",
                "" if self.enforcement == enforcement.ENFORCED else _MODES[self.enforcement],
            ),
            ("Removes", ", ".join(new.removes)),
            ("Starts", time_text(new.not_before)),
            ("Expires", f"{time_text(new.not_after)}, {life} after {time_text(new.issued_at)}"),
            ("Reason", new.reason and f'the drafter claims: "{new.reason}"'),
        ]
        return [row for row in rows if row[1]]

    @property
    def sections(self) -> list[tuple[str, list[Finding]]]:
        """The findings below headings such as `Policy of chat`."""
        groups: dict[tuple[tuple[str, ...], str], list[Finding]] = {}
        for one in self.findings:
            groups.setdefault((one.services, one.part), []).append(one)
        return [
            (_PARTS[part].capitalize() + (f" of {', '.join(names)}" if names else ""), group)
            for (names, part), group in groups.items()
        ]

    def as_json(self) -> dict[str, object]:
        """Return the fields for `-o json`."""
        return {
            "looser": self.looser.value,
            "doubts": list(self.doubts),
            "services": self.services,
            "enforcement": self.enforcement,
            "not_before": time_text(self.epoch.not_before),
            "not_after": time_text(self.epoch.not_after),
            "removes": list(self.epoch.removes),
            "claimed_reason": self.epoch.reason,
            "compared": self.is_compared,
            "findings": [one.as_json() for one in self.findings],
        }


_MODES = {
    enforcement.OBSERVED: "only observed, so sidecars forward the requests that it denies",
    enforcement.PARTLY_OBSERVED: "partly observed, so some sidecars forward what it denies",
    enforcement.UNKNOWN: "may be only observed; a policy or the list of services is missing",
}


def review_epoch(
    new: Predicate,
    previous: Predicate | None,
    find: FindBlob,
    check_texts: CheckTexts | None = None,
) -> Review:
    """Return what an epoch changes, and whether it is looser. Missing files are no error.

    Args:
        new: The signed fields of the epoch.
        previous: Those of the epoch before it, or None. They count only if `new` has their digest.
        find: Returns the policy, route table, profile or service index with a digest, or None.
        check_texts: Finds expressions whose text is not the source of their code. The effects rest
            on the code alone, so only those who read the texts in order to sign need it.
    """
    lookup = _lookup(find)
    old = previous if previous is not None and _digest(previous) == new.prev_sha256 else None
    findings = compare_signed(old or _without_content(new), new, lookup, check_texts)
    if old is None:
        findings = [_as_content(one) for one in findings]
    doubts = [*dict.fromkeys(_doubts(findings))]
    if old is None and (new.seq > 1 or new.prev_sha256 is not None or previous is not None):
        doubts.insert(0, f"epoch {new.seq - 1} is missing" if previous is None else _OTHER_CHAIN)
    looser = Looser.UNKNOWN if doubts else Looser.NO
    if any(one.change.effect is LOOSENS for one in findings):
        looser = Looser.YES
    return Review(
        new,
        _digest(new),
        old is not None,
        tuple(findings),
        looser,
        tuple(doubts),
        _services(new, old, findings, lookup),
        enforcement.of_epoch(new, lookup),
    )


def still_loosened(
    review: Review, previous: Predicate, later: Predicate, find: FindBlob
) -> tuple[str, ...]:
    """Return those of `review.loosened` that a later epoch has not taken back.

    Args:
        review: The review of an epoch.
        previous: The epoch before that one.
        later: The reviewed epoch, or any epoch after it.
        find: As for `review_epoch`.
    """
    return _clauses(still_in_force(review, previous, later, find))


def still_in_force(
    review: Review, previous: Predicate, later: Predicate, find: FindBlob
) -> list[Finding]:
    """Return the findings that are or may be looser, unless a later epoch has taken them back."""
    # If the two cannot be compared, nothing shows that a change was taken back.
    remaining = _maybe_looser(compare_signed(previous, later, _lookup(find)))
    own = _maybe_looser(review.findings)
    return [one for one in own if any(_is_kept(one, now) for now in remaining)]


def _maybe_looser(findings: Sequence[Finding]) -> list[Finding]:
    return [one for one in findings if one.change.effect in (LOOSENS, EITHER)]


def _is_kept(first: Finding, now: Finding) -> bool:
    if first.services and now.services and set(first.services).isdisjoint(now.services):
        return False
    if now.change.what == UNREAD:
        return now.part == first.part or now.change.where == "entries"
    if first.change.what == UNREAD:
        return now.part == first.part or first.change.where == "entries"
    # What began on the pods of a rollout may now apply to others.
    places = [(one.part, split_place(one.change.where)[1]) for one in (first, now)]
    if places[0] != places[1]:
        return False
    if first.change.where.startswith("file "):  # another digest is a requirement again
        return now.change.effect in (LOOSENS, first.change.effect)
    gained, kept = ({*one.change.after.split(", ")} for one in (first, now))
    is_list = not first.change.before and first.change.what == "changed" and bool(now.change.after)
    return not (is_list and gained.isdisjoint(kept))


def _clauses(findings: Sequence[Finding]) -> tuple[str, ...]:
    looser = (one for one in findings if one.change.effect is LOOSENS)
    return tuple(dict.fromkeys(map(loosening_clause, looser)))


def _lookup(find: FindBlob) -> FindBlob:
    return checked_lookup(lambda sha256: _NOTHING.get(sha256) or find(sha256))


_OTHER_CHAIN = "the epoch does not follow the one that it was compared with"


def _digest(predicate: Predicate) -> str:
    return canonical.digest(epoch.encode_statement(predicate))


def _without_content(new: Predicate) -> Predicate:
    """Return an epoch without rules or requirements, against which all content is a difference."""
    return msgspec.structs.replace(
        new,
        policy=epoch_plan.policy_ref(DENY_ALL_PLAN.policy),
        routes=epoch_plan.routes_ref(DENY_ALL_PLAN.routes),
        profile=epoch.BASELINE,
        scope=epoch.Scope(services=(), regions=(), tenants=(), instances=()),
        activation=epoch.Activation(mode="lease", supersedes=True),
        runtime=epoch.NO_DEMANDS,
        enforcement="enforce",
        telemetry=epoch.Telemetry(max_unacked_ms=0, max_diverged=None),
        audit=epoch.Audit(max_checkpoint_age_ms=0, max_unacked_ms=0, overflow="contain"),
        services=UNSET,
    )


def _as_content(finding: Finding) -> Finding:
    change = finding.change
    if change.what == UNREAD:
        return finding
    return replace(finding, change=replace(change, what=STATED, before="", effect=NONE))


def _doubts(findings: Sequence[Finding]) -> Iterator[str]:
    unclear = [one for one in findings if one.change.effect is EITHER]
    yield from (one.change.after for one in unclear if one.change.what == UNREAD)
    places = [*dict.fromkeys(_place(one) for one in unclear if one.change.what != UNREAD)]
    if places:
        yield f"a change in {_list(places)} may permit some requests and deny others"


def _place(finding: Finding) -> str:
    owner = f" of {_list(finding.services)}" if finding.services else ""
    return f"the {_PARTS[finding.part]}{owner}"


def _services(
    new: Predicate, old: Predicate | None, findings: Sequence[Finding], find: FindBlob
) -> str:
    """Return in words the services for which something changes; for a renewal, all of them."""
    named = {name for one in findings for name in one.services}
    parts = {one.part for one in findings if not one.services and not _is_about_trust(one)}
    scopes = [one.scope.services for one in (new, old) if one is not None]
    scope = {name for one in scopes for name in one} if all(scopes) else set()
    if named and not parts and old is not None:
        return _list(sorted(named))
    spared: set[str] = set()
    if parts and parts <= {*FILES} and old is not None:
        entries = enforcement.find_entries(new, find) or {}
        spared = {
            name
            for name in entries.keys() - named
            if all(getattr(entries.get(name, NO_ENTRY), part) is not UNSET for part in parts)
        }
    if scope:
        return _list(sorted((scope - spared) | named)) or "none, because each has its own entry"
    return f"all except {_list(sorted(spared))}" if spared else "all"


def _is_about_trust(finding: Finding) -> bool:
    return finding.change.where == "the trust document"


def _list(names: Sequence[str]) -> str:
    if len(names) > NAMES_MAX:
        return f"{', '.join(names[:NAMES_MAX])} and {len(names) - NAMES_MAX} more"
    return " and ".join(filter(None, (", ".join(names[:-1]), *names[-1:])))
