"""Symptoms of a fault: response, state, metrics and audit record have to agree on the reason.

Functions that start with `until_` wait for a symptom; the others look once and raise `BrokenError`
if it is not there, or not yet.
"""

from collections.abc import Mapping

from sidecar.deployment.conformance.check import PausedError, expect, settle
from sidecar.deployment.conformance.view import Answer, View, gauge, unmet_validations, verdict

OK = 200
DENIED = 503


async def contained(view: View, number: int, code: str, answer: str = "", shown: str = "") -> str:
    """Expect that a validation fails for a reason, and that requests are denied for it.

    Args:
        view: The sidecar.
        number: Number of the validation.
        code: Code of the reason.
        answer: Reason code of the denial; empty if `code` is its reason or one of its causes.
        shown: Reason code of the validation, if it is not `code`.

    Returns:
        A description of the denial.
    """
    denial = await view.ask()
    _notice_pause(denial, code, answer, shown)
    expect(denial.status == DENIED, f"a request got {denial}")
    expect(code in denial.codes, f"the denial names {denial}, not {code}")
    expect(not answer or denial.code == answer, f"denied {denial.code}, not {answer}")
    holds, reasons = verdict(await view.state(), number)
    expect(not holds and (shown or code) in reasons, f"validation {number}: {reasons or 'holds'}")
    value = gauge(await view.gauges(), number)
    expect(value == 0, f"epochgate_validation of {number} is {value}")
    because = "" if denial.code == code else f" because of {code}"
    return f"denied {denial.code}{because}; validation {number} and its gauge: no"


def _notice_pause(denial: Answer, *expected: str) -> None:
    """Raise `PausedError` if a pause has ended a lease that was to expire or to be superseded.

    Waiting would not help, because the reason stays until the sidecar gets its next lease.
    """
    if denial.code == "EG107" and {"EG102", "EG206"} & set(expected):
        raise PausedError("the sidecar was paused (EG107); run the check on a less busy machine")


async def permitted(view: View, headers: Mapping[str, str] | None = None) -> Answer:
    """Expect that a request is permitted, and return the response."""
    answer = await view.ask(headers=headers)
    expect(answer.status == OK, f"a request got {answer}")
    return answer


async def open_again(view: View, number: int = 0) -> None:
    """Expect that requests are permitted and a validation holds; 0 means all validations."""
    await permitted(view)
    state, samples = await view.state(), await view.gauges()
    unmet = unmet_validations(state)
    expect(number not in unmet if number else not unmet, f"validations: {unmet}")
    for each in (number,) if number else range(1, 9):
        value = gauge(samples, each)
        expect(value == 1, f"epochgate_validation of {each} is {value}")


async def answered(view: View, code: str) -> str:
    """Expect that requests are denied with a reason code."""
    answer = await view.ask()
    _notice_pause(answer, code)
    expect(answer.status == DENIED and answer.code == code, f"a request got {answer}")
    return f"denied {code}"


async def step_failed(view: View, step: int, code: str, after: int) -> str:
    """Expect an audit record of a lifecycle step that failed for a reason.

    Args:
        view: The sidecar.
        step: Number of the step, 1 to 10.
        code: Code of the reason.
        after: Number of lifecycle records to skip.
    """
    steps = [record["detail"] for record in view.records("lifecycle")[after:]]
    failed = [
        (item["step"], item["evidence"].get("reasons", [])) for item in steps if not item["ok"]
    ]
    is_recorded = any(number == step and code in reasons for number, reasons in failed)
    expect(is_recorded, f"failed steps on record: {failed}")
    return f"step {step} failed on record"


async def until_contained(
    view: View, number: int, code: str, answer: str = "", shown: str = ""
) -> str:
    """Wait for `contained`."""
    return await settle(lambda: contained(view, number, code, answer, shown), view.limit_s)


async def until_open(view: View, number: int = 0) -> None:
    """Wait for `open_again`."""
    await settle(lambda: open_again(view, number), view.limit_s)


async def until_answered(view: View, code: str) -> str:
    """Wait for `answered`."""
    return await settle(lambda: answered(view, code), view.limit_s)


async def until_failed(view: View, step: int, code: str, after: int) -> str:
    """Wait for `step_failed`."""
    return await settle(lambda: step_failed(view, step, code, after), view.limit_s)
