"""What a sidecar ran with, as its `start` and `runtime` records say, and how two setups differ."""

from collections.abc import Iterator, Mapping

from sidecar.audit_report.changes.section import ChangedValue, Kind
from sidecar.core.log.record import StateChangeRecord
from sidecar.policy.diff.settings_review import LEFT_OUT

Setup = Mapping[str, str | None]  # name of a setting or digest -> its value

SETTINGS_DIGEST = "digest of the settings"
_SETTING = "spec."
_CODE = "digest of the code"
# Instances on one machine cannot share these settings, so a difference is no change.
_PER_INSTANCE = frozenset(
    {
        "spec.state.dir",
        "spec.audit.dir",
        "spec.listen.inbound",
        "spec.listen.status",
        "spec.listen.upstream",
        "spec.listen.authz.http",
        "spec.listen.authz.grpc",
    }
)


def after(setup: Setup, record: StateChangeRecord) -> Setup:
    """Return the setup after a `start` or `runtime` record."""
    detail = record.detail
    if record.type == "start":
        kept = {name: value for name, value in setup.items() if not name.startswith(_SETTING)}
        settings = detail.get("settings")
        named = settings.items() if isinstance(settings, dict) else ()
        return {
            **kept,
            "version": _text(detail.get("version")),
            **{name: _text(value) for name, value in named if name.startswith(_SETTING)},
            **({LEFT_OUT: str(count)} if (count := detail.get("settings_left_out")) else {}),
        }
    return {
        **setup,
        # The code has no digest while it is read again, which is no change.
        **({_CODE: str(code)} if (code := detail.get("code_sha256")) else {}),
        "digest of the image": _text(detail.get("image_digest")),
        SETTINGS_DIGEST: _text(detail.get("config_sha256")),
    }


def shared(setup: Setup) -> Setup:
    """Return the part of a setup that all instances of a service can have in common."""
    left_out = _PER_INSTANCE | ({SETTINGS_DIGEST} if has_settings(setup) else frozenset())
    return {name: value for name, value in setup.items() if name not in left_out}


def has_settings(setup: Setup) -> bool:
    """Return whether the values of the settings are known, as they are from version 0.3.0."""
    return any(name.startswith(_SETTING) for name in setup)


def differences(old: Setup, new: Setup) -> Iterator[tuple[Kind, tuple[ChangedValue, ...]]]:
    """Yield the values that differ, by kind. Values that one setup did not record are left out."""
    by_kind: dict[Kind, list[ChangedValue]] = {}
    for name in sorted(old.keys() | new.keys()):
        kind: Kind
        if name.startswith(_SETTING):
            kind, is_known = "settings", has_settings(old) and has_settings(new)
        else:
            kind = "settings" if name == SETTINGS_DIGEST else "code"
            is_known = name in old and name in new
        if is_known and old.get(name) != new.get(name):
            value = ChangedValue(name=name, old=old.get(name), new=new.get(name))
            by_kind.setdefault(kind, []).append(value)
    for kind, values in by_kind.items():
        yield kind, tuple(values)


def _text(value: object) -> str | None:
    return None if value is None else str(value)
