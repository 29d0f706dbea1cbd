"""Say when a new epoch ends, and how to renew or undo it."""

from collections.abc import Sequence

from sidecar.authority.signing.epoch_diff import Change
from sidecar.cli.epoch.newest import NewestEpoch
from sidecar.cli.output.next_command import FLEET_OPTIONS, format_command
from sidecar.core.expiry import format_left
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Role
from sidecar.core.wording import format_time
from sidecar.runtime.config.units import show_duration

_WITH_KEYS = (*FLEET_OPTIONS, "--key")


def describe_end(epoch: Epoch) -> list[str]:
    """Return lines that say when an epoch ends and how to renew it."""
    end = epoch.predicate.not_after
    life = format_left(end - epoch.predicate.issued_at)
    return [
        f"Epoch {epoch.seq} ends {life}, at {format_time(end)}. Renew it before then:",
        f"  {format_command('epoch', 'renew', repeat=_WITH_KEYS)}",
    ]


def find_undo(
    before: NewestEpoch, changes: Sequence[Change], for_services: Sequence[str] = ()
) -> tuple[str, str]:
    """Return a sentence, and the command that undoes the epoch after `before`."""
    if before.epoch is None or not changes:
        keys = ("halt", before.trust.role_keys(Role.HALT).threshold)
        return (
            "There is nothing to roll back. If this epoch was a mistake, you can halt it:",
            format_command("halt", "--reason", "epoch withdrawn", keys=keys),
        )
    words: list[object] = ["epoch", "rollback", "--to", before.epoch.seq]
    words += [word for service in for_services for word in ("--for", service)]
    if any(change.name == "life" for change in changes):
        words += ["--not-after", show_duration(before.next_life_ms(None))]
    return "To undo this change:", format_command(*words, repeat=_WITH_KEYS)
