"""Gives each requirement one result, from the conformance checks, the epochs and the records.

Rules, of which the first that applies counts:

* `broken`: the records contradict the item, or one of its checks failed on this installation.
* `not demanded`: no epoch of the period demands what the item rests on. For item 4.9, one epoch
  in observe mode is enough, because the item says that no setting opens a gate.
* `held`: all its checks ran and passed on this installation under an epoch of the period, all
  epochs of the period demand it, and no record limits it.
* `in part`: some checks or some records show it.
* `not tested`: nothing shows it here. The results of a test fleet show nothing about it.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence

from sidecar.audit_report.document import Requirement, Requirements
from sidecar.audit_report.governed.section import GovernedEpoch
from sidecar.audit_report.logs.section import Section as Logs
from sidecar.audit_report.requirements import check_words
from sidecar.audit_report.requirements.record_evidence import Evidence
from sidecar.audit_report.wording import counted, time_text
from sidecar.core import demands
from sidecar.core.objects.epoch import Predicate
from sidecar.explain import requirement_results
from sidecar.explain.requirement_results import (
    HELD,
    NOT_DEMANDED,
    NOT_TESTED,
    PART,
    ItemResult,
    Results,
)
from sidecar.explain.requirements import ITEMS, SECTIONS, Item

BROKEN = "broken"
RESULTS = (HELD, PART, NOT_DEMANDED, NOT_TESTED, BROKEN)

NO_SWITCH_ITEM = "4.9"

_ADVICE = "Run `epochgate conformance --config FILE -o json`, and give its output as --conformance."
_NOTHING = "No check of it ran here, and no record of the period shows it."
_NO_FAULTS = (
    'Checks that cause faults cannot run on a live sidecar, so their items are at most "in part".'
)


def section(
    evidence: Iterable[Evidence],
    conformance: Results | None,
    logs: Logs,
    epochs: Sequence[GovernedEpoch],
    predicates: Mapping[str, Predicate],
) -> Requirements:
    """Return section 7.

    Args:
        evidence: What the records show.
        conformance: The results of `epochgate conformance`, if they were given.
        logs: Section 1, which knows the instances of this installation.
        epochs: The epochs of the period.
        predicates: The content of epochs by their digest, as far as it is known.
    """
    basis, checked = _usable_checks(conformance, logs)
    by_item: dict[str, list[Evidence]] = {}
    for one in (*evidence, *_run_limits(conformance, checked, epochs)):
        for item_id in one.items.split():
            by_item.setdefault(item_id, []).append(one)
    undemanded = [_not_demanded(epoch, predicates.get(epoch.sha256)) for epoch in epochs]
    rows = tuple(
        _row(
            item,
            checked.get(item.id),
            by_item.get(item.id, []),
            [reasons.get(item.id) for reasons in undemanded],
        )
        for item in ITEMS
    )
    counts = Counter(row.result for row in rows)
    return Requirements(basis=basis, counts={word: counts[word] for word in RESULTS}, items=rows)


def _usable_checks(conformance: Results | None, logs: Logs) -> tuple[str, dict[str, ItemResult]]:
    """Return a description of the run, and its results if it ran on this installation."""
    if conformance is None:
        return f"No conformance checks were given, so no item is held. {_ADVICE} {_NO_FAULTS}", {}
    run = conformance.run
    ran = f"The conformance checks of {time_text(run.at_ms)} (version {run.version}) ran on"
    if run.target != "installation":
        return f"{ran} a test fleet, so they do not count here. {_ADVICE}", {}
    if all(log.name != f"epochgate/{run.domain}/{run.instance}" for log in logs.logs):
        return (
            f"{ran} the instance {run.instance} of the domain {run.domain}, which has no log in "
            f"this report, so they do not count here. {_ADVICE}"
        ), {}
    return (
        f"{ran} the instance {run.instance} under epoch {run.epoch}. Their results are not signed. "
        + _NO_FAULTS
    ), {result.item: result for result in conformance.items}


def _run_limits(
    conformance: Results | None, checked: Mapping[str, ItemResult], epochs: Sequence[GovernedEpoch]
) -> Iterator[Evidence]:
    if conformance is not None and all(epoch.seq != conformance.run.epoch for epoch in epochs):
        held = " ".join(item for item, result in checked.items() if result.result == HELD)
        yield Evidence(held, "limits", "The checks ran under an epoch outside the period.")


def _not_demanded(epoch: GovernedEpoch, predicate: Predicate | None) -> dict[str, str]:
    if predicate is None:
        return {}
    return requirement_results.not_demanded(
        demands.of_epoch(predicate),
        predicate.profile.name,
        is_observed=epoch.enforcement in ("observed", "partly observed"),
    )


def _row(
    item: Item,
    checked: ItemResult | None,
    evidence: Sequence[Evidence],
    undemanded: Sequence[str | None],
) -> Requirement:
    """Return a row. `undemanded` says for each epoch why it does not demand the item, or None."""
    effects = {one.effect for one in evidence}
    outcome = NOT_TESTED if checked is None else checked.result
    has_passed = outcome in (HELD, PART) and checked is not None and bool(checked.checks)
    sentences = [one.text for one in evidence]
    if checked is not None and checked.checks:
        sentences[:0] = check_words.describe(checked)
    if reasons := [why for why in undemanded if why is not None]:
        share = f"{len(reasons)} of {counted(len(undemanded), 'epoch')}"
        sentences.insert(0, f"Not demanded in {share}: {reasons[0]}.")
    is_undemanded = bool(reasons) and (len(reasons) == len(undemanded) or item.id == NO_SWITCH_ITEM)
    if "contradicts" in effects or outcome == requirement_results.BROKEN:
        result = BROKEN
    elif is_undemanded or (outcome == NOT_DEMANDED and not undemanded):
        result = NOT_DEMANDED
    elif _ran_completely(checked) and not reasons and "limits" not in effects:
        result = HELD
    else:
        result = PART if has_passed or "shows" in effects else NOT_TESTED
    return Requirement(
        id=item.id,
        chapter=SECTIONS[item.section],
        words=item.words,
        mechanism=item.mechanism,
        result=result,
        evidence=tuple(sentences) or (_NOTHING,),
        records=tuple(dict.fromkeys(record for one in evidence for record in one.records)),
    )


def _ran_completely(checked: ItemResult | None) -> bool:
    return (
        checked is not None
        and checked.result == HELD
        and len(checked.checks) >= checked.checks_total > 0
    )
