"""The configuration of a log store, and its keys."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from sidecar.config.credential_files import SecretFile
from sidecar.config.field import Field, Unit
from sidecar.config.traffic import Address

LOG_STORE = "LogStoreConfig"

_CENTURY_MS = 100 * 365 * 24 * 3_600_000

LOG_STORE_FIELDS: tuple[Field, ...] = (
    Field(
        "state.dir",
        Unit.FILE,
        "Folder on a persistent volume. The logs are kept in its subfolder `logs`.",
        required=True,
    ),
    Field(
        "listen.public",
        Unit.ADDRESS,
        "Address at which the store receives records, and answers probes and requests for metrics.",
        default=Address("127.0.0.1", 17015),
    ),
    Field(
        "tokenFile",
        Unit.FILE,
        "File that contains only the bearer token that sidecars must send.",
        required=True,
    ),
    Field(
        "retention",
        Unit.DURATION,
        "Time after which the store deletes the records that it has received. 0 keeps all records.",
        high=_CENTURY_MS,
        default=0,
    ),
    Field(
        "minRetention",
        Unit.DURATION,
        "If less than a quarter of its space is free, the store deletes the oldest records that "
        "it has kept for at least this time. With 0, it deletes nothing for lack of space.",
        high=_CENTURY_MS,
        default=0,
    ),
    Field(
        "diskBudget",
        Unit.SIZE,
        "Maximum size of all logs together. With 0, the store may fill its volume.",
        high=1024**5,
        default=0,
    ),
    Field(
        "log.level",
        Unit.LEVEL,
        "Lowest level of the log lines that are written: `debug`, `info`, `warning` or `error`.",
        default="info",
    ),
)


@dataclass(frozen=True, slots=True)
class LogStoreConfig:
    """The settings of `epochgate run log-store`. `LOG_STORE_FIELDS` describes them."""

    state_dir: Path
    public: Address
    token_file: SecretFile
    retention_ms: int = 0
    min_retention_ms: int = 0
    disk_budget_bytes: int = 0
    log_level: str = "info"


def make_config(values: Mapping[str, Any]) -> LogStoreConfig:
    """Return the configuration, given the values by the paths of their keys."""
    return LogStoreConfig(
        state_dir=values["state.dir"],
        public=values["listen.public"],
        token_file=SecretFile("tokenFile", values["tokenFile"]),
        retention_ms=values["retention"],
        min_retention_ms=values["minRetention"],
        disk_budget_bytes=values["diskBudget"],
        log_level=values["log.level"],
    )
