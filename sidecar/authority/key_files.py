"""Watch the key files of a running authority, and pass new keys to the parts that sign.

Rules:

* A file that is missing or unusable changes nothing: the key in memory goes on signing.
* A log key or witness key is passed on when the trust document in force gives it the role. A beat
  key is passed on at once, because the issuer chooses the moment (`core/issuer/next_key.py`).
* Files are read in a thread, so a volume that hangs delays no beat.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from sidecar.authority.issuer_driver import IssuerDriver
from sidecar.core.issuer.events import Condition
from sidecar.core.objects.trust import Role
from sidecar.runtime.host import clock, signer
from sidecar.runtime.host.signer import FileSigner, KeyFileError

PERIOD_S = 0.5


@dataclass(slots=True)
class KeyFile:
    """A key file, the key that was passed on last, and the function that takes a new one."""

    role: Role
    path: Path
    key: FileSigner
    use: Callable[[FileSigner], None]


async def watch(files: Sequence[KeyFile], driver: IssuerDriver) -> None:
    """Read the files again and again, until cancelled."""
    before = ""
    while True:
        await asyncio.sleep(PERIOD_S)
        problems = "; ".join([problem for file in files if (problem := await _read(file, driver))])
        # A file that is just being written is complete at the next look.
        if problems in {before, ""}:
            driver.set_condition(Condition.KEY_FILE_UNUSED, problems)
        before = problems


async def _read(file: KeyFile, driver: IssuerDriver) -> str:
    """Pass on the key in a file if it is new. Return why it is not used, or an empty string."""
    role = file.role.value
    try:
        key = await asyncio.to_thread(signer.load_own, file.path)
    except KeyFileError as error:
        return f"the previous {role} key stays in use: {error}"
    if key.key_id == file.key.key_id:
        return ""
    if file.role is not Role.BEAT:
        if key.key_id not in driver.trust.usable_keys(file.role, clock.now().wall):
            return (
                f"the previous {role} key stays in use: {file.path}: {key.key_id[:16]} is no valid "
                f"{role} key in version {driver.trust.version} of the trust document; publish a "
                "version that lists it"
            )
        driver.set_condition(Condition.KEY_ADOPTED, f"{role} key {key.key_id[:16]}")
    file.key = key
    file.use(key)
    return ""
