"""The log level of each condition of an authority, and what an operator should do about it."""

from typing import Literal

from sidecar.core.issuer.events import Condition, Tell

_NEWS = frozenset({
    Condition.EPOCH_ADOPTED, Condition.TRUST_ADOPTED, Condition.KEY_ADOPTED,
    Condition.HALTS_CHANGED,
})  # fmt: skip
# A missing epoch stops the beats too, but is the normal state of a new fleet.
_NO_BEATS = frozenset({
    Condition.EPOCH_CONFLICT, Condition.TRUST_CONFLICT, Condition.TOO_FEW_PEERS,
    Condition.STREAM_FULL, Condition.STORE_FAILED, Condition.SIGN_FAILED, Condition.KEY_RETIRED,
    Condition.KEY_EXPIRED, Condition.GOVERNANCE_UNWRITTEN, Condition.GOVERNANCE_LOST,
})  # fmt: skip

_PEERS = "see the log lines with the event `peer` for the problem of each peer"
_ADVICE = {
    Condition.NO_EPOCH: "sign an epoch with `epochgate epoch issue`",
    Condition.EPOCH_DENIED: "if the fleet was set up again with new keys, stop the authorities of "
    "the old setup and empty the peers, or choose another domain",
    Condition.HALTED: "`epochgate halts` lists the halts, and `epochgate clear` ends one",
    Condition.TOO_FEW_PEERS: _PEERS,
    Condition.UNCOMMITTED: _PEERS,
    Condition.STREAM_AHEAD: "if this line repeats, a second authority runs with the same beat key",
    Condition.STREAM_FORKED: "a second authority runs with the same beat key; stop it",
    Condition.STORE_FAILED: "check the free space and the permissions of spec.state.dir",
    Condition.KEY_RETIRED: "put a key that the trust document lists into the file spec.keys.beat",
    Condition.KEY_EXPIRED: "extend the key with `epochgate trust renew --keys 30d`, or rotate it",
    Condition.GOVERNANCE_RETIRED: "put a key that the trust document lists into the file "
    "spec.keys.log",
}


def level(event: Tell) -> Literal["info", "warning", "error"]:
    """Return `error` if the authority signs no beats, and `warning` for other problems."""
    if event.over or event.condition in _NEWS:
        return "info"
    return "error" if event.condition in _NO_BEATS else "warning"


def log_fields(event: Tell) -> dict[str, object]:
    """Return the fields of the log line, with `advice` if the detail does not say what to do."""
    fields: dict[str, object] = {
        "fact": event.condition.value,
        "detail": event.detail,
        "over": event.over,
    }
    if not event.over and event.condition in _ADVICE:
        fields["advice"] = _ADVICE[event.condition]
    return fields
