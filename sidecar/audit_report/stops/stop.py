"""What the report says about one stop: its orders, and its effect in each log.

Times are in milliseconds since 1970. The time of an order comes from the clock of the machine that
signed it, and the times of an effect come from the clock of the pod.
"""

from typing import Literal

import msgspec

from sidecar.core.objects.signers import SignedBy

Kind = Literal["halt", "drill", "quarantine"]
State = Literal["in force", "cleared", "drill"]


class Order(msgspec.Struct, frozen=True):
    """A halt or a clear.

    Attributes:
        id: The ID of the order itself.
        sha256: Digest of its signed bytes.
        issued_at: When a halt was signed, or a clear was drafted. Its holders may sign much later.
        reason: The reason that the signer typed.
        says_it_is: The name that the signer typed (`--by`). Nothing proves it.
        signed_by: The keys that signed it; None if its signatures could not be checked.
        recorded_at: When an authority recorded it; None if no governance log has it.
        is_void: Whether it is a clear whose keys were revoked later, so that sidecars which start
            now obey the halt again.
    """

    id: str
    sha256: str
    issued_at: int
    reason: str
    says_it_is: str
    signed_by: SignedBy | None = None
    recorded_at: int | None = None
    is_void: bool = False


class Moment(msgspec.Struct, frozen=True):
    """The time and the index of a record."""

    at: int
    record: int


class Counts(msgspec.Struct, frozen=True):
    """What happened to requests because of a stop, or in spite of it.

    Attributes:
        refused: Requests that were denied because of the stop.
        cut: Running requests that were cut because of it.
        shared: How many of the refused and cut requests another stop counts as well.
        passed_before: Requests in its scope that were permitted after it was signed, and before
            the sidecar had it.
        passed_during: Requests in its scope that were permitted while the sidecar had it. This
            must be 0.
        maybe_passed_before: Like `passed_before`, for requests whose records do not show whether
            they were in its scope.
    """

    refused: int = 0
    cut: int = 0
    shared: int = 0
    passed_before: int = 0
    passed_during: int = 0
    maybe_passed_before: int = 0


class Effect(msgspec.Struct, frozen=True):
    """What a stop did in one log. A pod with several workers has a log for each of them.

    Attributes:
        log: Origin of the log.
        obeyed: The first record that shows that the sidecar had the order; None if there is none.
        delay_ms: Time from the signing to `obeyed`; None if the sidecar did not run at the signing,
            or if the log does not show when the order arrived.
        cleared: The record of the clear; None if there is none.
        resumed: The first record since the clear at which the gate was open; None if there is none.
        note: A sentence that explains missing times, or an empty string.
    """

    log: str
    obeyed: Moment | None
    delay_ms: int | None
    cleared: Moment | None
    resumed: Moment | None
    counts: Counts
    note: str = ""


class Stop(msgspec.Struct, frozen=True):
    """A halt, a drill or a quarantine.

    Attributes:
        id: The ID of the halt, or of the evidence that caused the quarantine.
        scope: What it stops, as in `--scope`: `global`, `model:big`; empty for a quarantine.
        state: Its state at the end of the period.
        began_at: When the halt was signed, or when the first sidecar found the conflict.
        halt: The order that began it; None for a quarantine.
        clears: The orders that ended it, oldest first.
        effects: One for each log that it concerns.
        effects_left_out: Logs beyond the limit of `effects`. `counts` includes them.
        counts: The sum over all logs, for the whole stop, also outside the period.
        cleared_at: When the first clear reached an authority or a sidecar; None if no record shows
            that.
    """

    id: str
    kind: Kind
    scope: str
    state: State
    began_at: int
    halt: Order | None
    clears: tuple[Order, ...]
    effects: tuple[Effect, ...] = ()
    effects_left_out: int = 0
    counts: Counts = Counts()
    cleared_at: int | None = None


class Section(msgspec.Struct, frozen=True):
    """The stops that were in force at some time of the period.

    Attributes:
        stops: Halts, drills and quarantines, oldest first.
        refused: Requests of the period that a stop denied. Each counts once.
        cut: Running requests of the period that a stop cut. Each counts once.
        faults: Sentences about things that must not happen, such as a permit during a halt.
        limits: Sentences about what the records do not show.
    """

    stops: tuple[Stop, ...] = ()
    refused: int = 0
    cut: int = 0
    faults: tuple[str, ...] = ()
    limits: tuple[str, ...] = ()
