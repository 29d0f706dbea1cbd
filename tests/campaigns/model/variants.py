"""All variants of all models, with their expected results.

`breaks` names the property that has to be the one violated: a variant that fails for another reason
than the stated one is as wrong as one that holds.
"""

from dataclasses import dataclass
from functools import partial
from pathlib import Path

FOLDER = Path(__file__).resolve().parent


@dataclass(frozen=True, slots=True)
class Variant:
    """A variant of a model.

    Attributes:
        model: File name without its ending.
        name: Short, unique within the model.
        about: What is different from the rules, in words.
        defines: Preprocessor names, as `NAME` or `NAME=value`.
        breaks: The property that is violated, or None: everything that is asserted holds.
    """

    model: str
    name: str
    about: str
    defines: tuple[str, ...] = ()
    breaks: str | None = None

    @property
    def path(self) -> Path:
        """Its file."""
        return FOLDER / f"{self.model}.pml"

    @property
    def id(self) -> str:
        """Its name on the command line."""
        return f"{self.model}/{self.name}"

    @property
    def expected(self) -> str:
        """In a table."""
        return "holds" if self.breaks is None else f"violated: {self.breaks}"


def _variant(
    model: str, name: str, about: str, defines: str = "", breaks: str | None = None
) -> Variant:
    return Variant(model, name, about, tuple(defines.split()), breaks)


_lease, _nonce, _restart, _rotation, _halt, _orders = (
    partial(_variant, model)
    for model in ("lease", "nonce", "restart", "rotation", "halt", "orders")
)

LEASE = (
    _lease("rules", "all peers hostile"),
    _lease("quorum", "one hostile peer of three, lost writes", "HOSTILE=1 END=7"),
    _lease("happens", "asserts that no request is served", "HOSTILE=1 HAPPENS", "happened"),
    _lease("quorum-of-one", "a quorum of one peer", "HOSTILE=1 QUORUM=1", "renewed"),
    _lease("pause", "a pause between check and write", "PAUSE", "late"),
    _lease("pause-checked-again", "and a check after the write", "PAUSE TAKEN_BACK"),
    _lease("pause-fence", "and a receiver that checks", "PAUSE FENCE"),
    _lease("lag", "a wall clock one tick beyond its skew", "BEHIND=2", "late"),
    _lease("local", "a lease counts from the read of its beat", "LOCAL", "late"),
    _lease("receipt", "counted from the reply, boot clock alone", "RECEIPT BOOT_ONLY", "late"),
    _lease("receipt-two-clocks", "and the wall deadline as well", "RECEIPT"),
    _lease("suspend", "a boot clock that may stand still", "BOOT_STANDS"),
    _lease("suspend-one-clock", "and no wall deadline", "BOOT_STANDS BOOT_ONLY", "late"),
    _lease("set-back", "wall clock set back: late by V + SIGMA", "SET_BACK V=2 END=8"),
    _lease("set-back-latest", "and only the latest beat as proof of time",
           "SET_BACK V=2 END=8 LATEST_ONLY", "late"),
    _lease("set-back-believed", "and no proof of time at all",
           "SET_BACK V=2 END=8 NOT_CORRECTED", "late"),
)  # fmt: skip

NONCE = (
    _nonce("rules", "all peers hostile, any wall clock"),
    _nonce("happens", "asserts that no request is served", "HAPPENS", "happened"),
    _nonce("receipt", "a lease counts from the reply with its beat", "FROM_RECEIPT", "late"),
    _nonce("issued-first", "issued_at sampled before the reports are read", "ISSUED_FIRST", "late"),
    _nonce("entries", "one report under many unsigned nonces; a halt", "ENTRIES V=2 END=3"),
    _nonce("entries-happens", "asserts that no request is served",
           "ENTRIES V=2 END=3 HAPPENS", "happened"),
    _nonce("entries-no-report", "a leaf without the digest of the report",
           "ENTRIES V=2 END=3 NO_REPORT", "unfenced"),
    _nonce("entries-in-advance", "nonces that can be computed in advance",
           "ENTRIES V=2 END=3 IN_ADVANCE", "late"),
    _nonce("entries-by-report", "a lease counts from the last nonce of its report",
           "ENTRIES V=2 END=3 BY_REPORT", "late"),
)  # fmt: skip

RESTART = (
    _restart("rules", "stored, then published; a halt"),
    _restart("latch", "the same, with a latched hold", "LATCH"),
    _restart("happens", "asserts that no request is served", "HAPPENS", "happened"),
    _restart("published-first", "published, then stored", "PUBLISH_FIRST NO_HOLD", "back"),
    _restart("not-flushed", "a write counts before it is flushed", "NOT_FLUSHED NO_HOLD", "back"),
    _restart(
        "corrupt-is-absent",
        "a damaged file counts as a first start",
        "CORRUPT_IS_ABSENT NO_HOLD",
        "back",
    ),
    _restart("restored", "an old state file is restored", "RESTORED NO_HOLD", "back"),
    _restart("restored-bound", "the same, only what fresh beats name", "RESTORED ONLY_BOUND END=4"),
    _restart(
        "restored-latch", "the same with a latched hold", "RESTORED ONLY_BOUND LATCH", "unpinned"
    ),
)

ROTATION = (
    _rotation("rules", "retired root keys leak"),
    _rotation("happens", "asserts that no request is served", "HAPPENS", "happened"),
    _rotation("stolen", "a stolen beat key, revoked by version 2, all peers", "STOLEN"),
    _rotation("stolen-no-limit", "the same key without not_after", "STOLEN LAPSE=99"),
    _rotation(
        "stolen-withheld", "limit: as long as version 2 is withheld", "STOLEN LIMIT", "withheld"
    ),
    _rotation("not-lapsed", "not_after is ignored", "STOLEN NOT_LAPSED", "outlived"),
    _rotation("revoked-counts", "a revoked key still counts", "STOLEN REVOKED_COUNTS", "revoked"),
    _rotation("unbound", "beats that name no trust document", "UNBOUND", "withheld"),
    _rotation("skipped", "a version is skipped", "SKIPPED", "forged"),
    _rotation("own-threshold", "only the new threshold is checked", "OWN_THRESHOLD", "forged"),
    _rotation("used-first", "used, then stored; a crash", "USED_FIRST ROOT_SAFE", "back"),
    _rotation("used-first-leak", "and retired root keys leak", "USED_FIRST ONLY_FORGED", "forged"),
    _rotation(
        "root-leaks-early",
        "limit: root keys of the current version are stolen",
        "LEAKS_EARLY",
        "forged",
    ),
)

HALT = (
    _halt("rules", "freshness by date, authority paused at any step"),
    _halt("nonce", "freshness by nonce", "NONCE END=4"),
    _halt("happens", "asserts that no request is served", "HAPPENS", "happened"),
    _halt("issued-first", "issued_at sampled before the reads", "NONCE ISSUED_FIRST", "late"),
    _halt("quorum-stops", "a quorum is needed to stop", "QUORUM_STOPS", "deaf"),
    _halt("not-pinned", "beats that name no orders", "NOT_PINNED", "over"),
    _halt("forgetful", "an older beat lifts the hold of a newer one", "FORGETFUL", "lifted"),
    _halt("look-first", "peers read before issued_at, then a pause", "LOOK_FIRST", "over"),
    _halt("look-first-nonce", "the same, freshness by nonce", "LOOK_FIRST NONCE END=4", "over"),
)

ORDERS = (
    _orders("rules", "no hints; a peer crashes and loses orders"),
    _orders("happens", "asserts that the orders are always read", "HAPPENS", "happened"),
    _orders("number-kept", "a number is kept over a new connection", "NUMBER_KEPT", "missed"),
    _orders("too-few", "a check asks n - w peers", "ASKED=1 CRASHES=0", "missed"),
    _orders("number-afterwards", "the number is read after the orders",
            "NUMBER_AFTERWARDS CRASHES=0", "missed"),
)  # fmt: skip

ALL = (*LEASE, *NONCE, *RESTART, *ROTATION, *HALT, *ORDERS)
