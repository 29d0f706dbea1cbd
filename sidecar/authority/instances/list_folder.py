"""Store the lists of instances in the state folder of an authority. All methods block.

Rules:

* A list is continued only if a log key has signed it. Any other file is renamed and kept, and the
  new list does not cover its time.
* No list is ever removed. Writing stops before the disk is full, because beats need the disk too.
"""

import errno
import shutil
from collections.abc import Mapping
from pathlib import Path

from sidecar.authority.instances import day_list
from sidecar.authority.instances.day_list import DayList, Previous
from sidecar.core import canonical, envelope
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import atomic_file
from sidecar.runtime.host.signer import Signer

RESERVE_MAX_BYTES = 64 * 1024 * 1024  # or a tenth of a small disk


class ListFolder:
    """The lists of one authority."""

    def __init__(self, state_dir: Path) -> None:
        self.path = state_dir / day_list.FOLDER

    def open_day(
        self, day: str, domain: str, keys: Mapping[KeyId, PublicKey], now_ms: int
    ) -> tuple[DayList | None, Previous | None, str]:
        """Return the stored list of a day, the link to the list before it, and any damage.

        Raises:
            OSError: a file cannot be read or renamed.
        """
        file, damage = day_list.path_of(self.path, day), ""
        if file.exists():
            try:
                stored = day_list.read(file, domain, keys)[0]
            except ProtocolError as error:
                aside = file.rename(file.with_suffix(f".aside-{now_ms}"))
                damage = f"{error.detail}; the file is now {aside.name}, and a new list is begun"
            else:
                return stored, stored.previous, ""
        earlier = [one for one in day_list.find(self.path) if one.stem < day]
        return None, _link_to(earlier[-1]) if earlier else None, damage

    def write(self, body: DayList, key: Signer) -> int:
        """Sign a list and replace its file; return the size of the file.

        Raises:
            OSError: the file has its previous content.
        """
        self.path.mkdir(mode=0o700, exist_ok=True)
        raw, usage = day_list.sign(body, key), shutil.disk_usage(self.path)
        if usage.free < len(raw) + min(RESERVE_MAX_BYTES, usage.total // 10):
            raise OSError(errno.ENOSPC, "The disk is nearly full, and the rest is kept for beats")
        atomic_file.replace(day_list.path_of(self.path, body.day), raw)
        return len(raw)


def _link_to(file: Path) -> Previous:
    with file.open("rb") as opened:
        raw = opened.read(min(file.stat().st_size, day_list.FILE_MAX_BYTES))
    try:
        signed = envelope.parse(raw, day_list.MAX_BYTES).unverified_payload
    except ProtocolError:
        signed = raw  # readers find the damage themselves
    return Previous(day=file.stem, sha256=canonical.digest(signed))
