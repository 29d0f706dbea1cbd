"""Decide whether the settings of a sidecar have become weaker.

`review_settings` is the only place that decides this. Settings are given as `start` records and
`epochgate config show` have them, such as `{"spec.audit.retention": "720h"}`.

Rules:

* Weaker means that less is recorded, that records are kept for less time or in fewer places, or
  that the gate checks less before it forwards.
* A setting whose effect is not known here gives `cannot tell`, and never `no`.
* Entries of a list correspond by their names, so another order is no change.
* No text is escaped here.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from math import inf

from sidecar.policy.diff.findings import Looser
from sidecar.runtime.config import fingerprint, units

Settings = Mapping[str, str | None]
Entries = dict[str, dict[str, str]]  # name of an entry -> its keys and values

LEFT_OUT = "spec.(left out)"  # how many settings did not fit into the record

_PREFIX = "spec."
_ENTRY = re.compile(r"spec\.(audit\.sinks|audit\.witnesses|integrity\.files)(?:\[(\d+)\]\.(.+))?")
_SINKS, _WITNESSES, _FILES = "audit.sinks", "audit.witnesses", "integrity.files"


@dataclass(frozen=True, slots=True)
class SettingFinding:
    """A difference that is weaker, or whose effect is not known.

    Attributes:
        name: The setting, such as `audit.retention` or `audit.sinks[archive].required`.
        looser: `YES` or `UNKNOWN`.
        text: For `YES`, what follows "The sidecar now", such as `deletes records after 1h instead
            of 720h`. For `UNKNOWN`, what follows "cannot tell, because".
    """

    name: str
    looser: Looser
    text: str


@dataclass(frozen=True, slots=True)
class SettingsReview:
    """Whether new settings are weaker than the old ones."""

    findings: tuple[SettingFinding, ...]

    @property
    def loosened(self) -> tuple[str, ...]:
        """What is weaker, each as the end of "The sidecar now ..."."""
        return tuple(one.text for one in self.findings if one.looser is Looser.YES)

    @property
    def doubts(self) -> tuple[str, ...]:
        """What could not be judged, each as the end of "cannot tell, because ..."."""
        return tuple(one.text for one in self.findings if one.looser is Looser.UNKNOWN)

    @property
    def looser(self) -> Looser:
        """`YES` if one difference is weaker, whatever the others do."""
        return Looser.YES if self.loosened else Looser.UNKNOWN if self.doubts else Looser.NO


def review_settings(old: Settings, new: Settings) -> SettingsReview:
    """Return what is weaker in the new settings. Names without `spec.` in front are ignored."""
    if LEFT_OUT in old or LEFT_OUT in new:  # so a setting that is missing may still be set
        shared = (old.keys() & new.keys()) - {LEFT_OUT}
        known = review_settings(*({name: one[name] for name in shared} for one in (old, new)))
        why = "the sidecar has more settings than its log records"
        return SettingsReview((*known.findings, SettingFinding("", Looser.UNKNOWN, why)))
    before, after = _single_values(old), _single_values(new)
    if not before or not after:
        why = "the values of the settings are not recorded"
        return SettingsReview((SettingFinding("", Looser.UNKNOWN, why),))
    found = [
        _judge(name, before.get(name), after.get(name))
        for name in sorted(before.keys() | after.keys())
        if before.get(name) != after.get(name) and not _IS_NEUTRAL(name)
    ]
    return SettingsReview((*filter(None, found), *_of_lists(old, new)))


def sinks_in(settings: Settings) -> Entries:
    """Return the keys and values of each sink, by its name."""
    return _entries(settings, _SINKS)


def _single_values(settings: Settings) -> dict[str, str]:
    values = {
        name: value
        for name, value in settings.items()
        if name.startswith(_PREFIX) and value is not None and not _ENTRY.fullmatch(name)
    }
    # A version that does not have a setting yet behaves as its default says.
    known = {**fingerprint.ADDED, **values} if values else {}
    return {name.removeprefix(_PREFIX): value for name, value in known.items()}


def _entries(settings: Settings, of_list: str) -> Entries:
    by_index: Entries = {}
    for name, value in settings.items():
        found = _ENTRY.fullmatch(name)
        if found and found[1] == of_list and found[2] and value is not None:
            by_index.setdefault(found[2], {})[found[3]] = value
    return {one.get("name") or one.get("url") or index: one for index, one in by_index.items()}


# They say where the sidecar runs, how fast and with which credentials, but not what it checks.
_IS_NEUTRAL = re.compile(
    r"(limits|timeouts|drain|log|listen\.authz|sync\.peers\[\d+\])\..+|workers|warmConnections"
    r"|upstreamKeepAlive|state\.dir|trust\.file|listen\.(inbound|status|halfClose|mirror)"
    r"|audit\.(dir|segmentSize|syncPeriod)|sync\.timeout|tls\.keyFile"
    r"|upstreamTls\.(cert|key)File|integrity\.imageDigest"
).fullmatch

# Returns whether a new value is weaker than an old one; None if that is not known.
_IsWeaker = Callable[[str | None, str | None], bool | None]


def _more(read: Callable[[str], int]) -> _IsWeaker:
    return lambda old, new: None if old is None or new is None else read(new) > read(old)


def _less(read: Callable[[str], int]) -> _IsWeaker:
    return lambda old, new: _more(read)(new, old)


def _lower_limit(read: Callable[[str], int]) -> _IsWeaker:
    """Return the rule for a limit that is infinite if it is 0 or not set."""
    return lambda old, new: (read(new or "0") or inf) < (read(old or "0") or inf)


def _becomes(value: str) -> _IsWeaker:
    return lambda _, new: new == value


def _dropped(old: str | None, new: str | None) -> bool | None:
    return True if new is None else False if old is None else None


def _unset(_old: str | None, new: str | None) -> bool:
    return new is None


def _freshness(old: str | None, new: str | None) -> bool | None:
    return True if old == "both" else False if new == "both" else None


_LONGER = _more(units.duration)
_RULES: Mapping[str, tuple[_IsWeaker, str]] = {
    "audit.retention": (
        _lower_limit(units.duration),
        "deletes records after {new} instead of {old}",
    ),
    "audit.diskBudget": (_lower_limit(units.size), "limits its log to {new} instead of {old}"),
    "audit.whenFull": (_becomes("prune"), "deletes records of any age when its log is full"),
    "audit.requestedModel": (_becomes("false"), "does not record which model a request asks for"),
    "audit.clientAddress": (_becomes("false"), "does not record the address of the client"),
    "audit.unsyncedMax": (_LONGER, "lets records wait {new} for the disk instead of {old}"),
    "audit.checkpointPeriod": (_LONGER, "signs its log every {new} instead of every {old}"),
    "integrity.period": (_LONGER, "reads the measured files every {new} instead of every {old}"),
    "integrity.maxAge": (_LONGER, "relies on a measurement of files for {new} instead of {old}"),
    "sync.ttl": (_LONGER, "forwards for {new} without the authority instead of {old}"),
    "sync.poll": (_LONGER, "looks for halts every {new} instead of every {old}"),
    "sync.step": (_LONGER, "accepts jumps of its clock of {new} instead of {old}"),
    "sync.skew": (_less(units.duration), "allows for clocks that differ by {new} instead of {old}"),
    "sync.drift": (_less(units.ppm), "allows for a clock drift of {new} instead of {old}"),
    "sync.quorum": (_less(units.count), "needs the agreement of {new} peers instead of {old}"),
    "sync.freshness": (_freshness, "checks that a beat is fresh only by the {new}"),
    "listen.upstream": (_dropped, "forwards to any upstream of the route table"),
    "tls.certFile": (_unset, "accepts requests without TLS"),
    "tls.clientCaFile": (_dropped, "accepts clients without a certificate"),
    "tls.requireClientCertificate": (_becomes("false"), "accepts clients without a certificate"),
    "tls.trustDomain": (_dropped, "accepts the names of callers from any trust domain"),
    "upstreamTls.serverName": (_dropped, "connects to the service without TLS"),
    "fence.keyFile": (_unset, "does not sign the requests that it forwards"),
    "intercept.loopback": (
        lambda old, _: old == "strict",
        "lets other programs of its machine reach the service",
    ),
}
_SINK_RULES: Mapping[str, tuple[_IsWeaker, str]] = {
    "required": (
        lambda old, _: old == "true",
        "keeps serving when the sink {entry} gets no records",
    ),
    "maxLag": (
        lambda old, new: bool(_LONGER(old, new)),
        "lets records wait {new} for the sink {entry} instead of {old}",
    ),
    "maxLen": (_lower_limit(units.count), "keeps only {new} records in the sink {entry}"),
}
_REMOVED = {
    _SINKS: "does not copy its records to the sink {}",
    _WITNESSES: "does not have its log signed by the witness {}",
    _FILES: "does not measure the model files {}",
}
_JUDGED_KEYS = {_SINKS: ("kind", "url", *_SINK_RULES), _WITNESSES: (), _FILES: ("path",)}


def _judge(name: str, old: str | None, new: str | None, entry: str = "") -> SettingFinding | None:
    rule = _SINK_RULES.get(name.rpartition(".")[2]) if entry else _RULES.get(name)
    try:
        is_weaker = None if rule is None else rule[0](old, new)
    except ValueError:  # another version may write its values in another form
        is_weaker = None
    if rule is None or is_weaker is None:
        why = (
            f"the effect of changing the setting {name} from {old or 'nothing'} to "
            f"{new or 'nothing'} is not known"
        )
        return SettingFinding(name, Looser.UNKNOWN, why)
    if old == "0" and name in ("audit.retention", "audit.diskBudget"):
        old = "keeping all"
    text = rule[1].format(old=old, new=new, entry=entry)
    return SettingFinding(name, Looser.YES, text) if is_weaker else None


def _of_lists(old: Settings, new: Settings) -> Iterator[SettingFinding]:
    for of_list, removed in _REMOVED.items():
        after = _entries(new, of_list)
        for entry, had in _entries(old, of_list).items():
            name = f"{of_list}[{entry}]"
            if (has := after.get(entry)) is None:
                yield SettingFinding(name, Looser.YES, removed.format(entry))
                continue
            for key in _JUDGED_KEYS[of_list]:
                values = had.get(key), has.get(key)
                if values[0] != values[1] and (found := _judge(f"{name}.{key}", *values, entry)):
                    yield found
