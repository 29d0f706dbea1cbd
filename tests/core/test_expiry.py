"""What is in the list, and when each entry is warned of."""

import pytest

from sidecar.core import expiry
from sidecar.core.expiry import DAY_MS, HOUR_MS, Expiry, Kind
from sidecar.core.objects.trust import Mark, Role
from tests.support import builders, rotation
from tests.support.builders import NOW

END = NOW + 10 * DAY_MS


@pytest.mark.parametrize(
    ("life_days", "hours_left"),
    [
        (365, [720, 168, *range(24, -3, -1)]),
        (40, [240, 168, *range(24, -3, -1)]),
        (7, [42, *range(24, -3, -1)]),
        (1, [*range(6, -3, -1)]),
    ],
)
def test_warnings_come_30_7_and_1_days_before_but_only_in_the_last_quarter(life_days, hours_left):
    entry, warnings = (
        Expiry(Kind.EPOCH, "", END - life_days * DAY_MS, END, "", ""),
        expiry.Warnings(),
    )
    times = [END - hours * HOUR_MS + ms for hours in range(900, -3, -1) for ms in (-1, 0, 1)]
    warned = [END - now for now in times if warnings.take_due([entry], now)]
    assert warned == [hours * HOUR_MS for hours in hours_left]


def test_a_process_that_starts_late_warns_once():
    entry, warnings = Expiry(Kind.EPOCH, "", 0, END, "", ""), expiry.Warnings()
    assert [len(warnings.take_due([entry], END - days * DAY_MS)) for days in (5, 4)] == [1, 0]


def keys(*arguments):
    return [entry for entry in expiry.of_domain(*arguments) if entry.kind is Kind.KEY]


@pytest.mark.parametrize("role", Role)
def test_the_last_keys_of_each_role_stay_in_the_list_after_their_end(role):
    trust = builders.make_trust(roles={**builders.ROLES, role: (2, 1)}, not_after={role: END})
    found = [(entry.required, entry.status(END)) for entry in keys(trust, None, END)]
    assert found == [(True, "expired")] * 2


def with_old_and_new_keys(role, new, **changes):
    """Return a document in which two keys end at END, and `new` keys do not expire."""
    body = builders.trust_body(roles={**builders.ROLES, role: (2 + new, 2)})
    old = builders.trust_body(roles={role: (2, 2)}, not_after={role: END})
    return builders.make_trust(
        roles={**builders.ROLES, role: (2 + new, 2)}, keys=body.keys | old.keys, **changes
    )


def test_a_key_with_enough_successors_leaves_the_list_unless_it_is_in_use():
    trust = with_old_and_new_keys(Role.BEAT, 2)
    assert [entry.required for entry in keys(trust, None, END - 1)] == [False, False]
    assert keys(trust, None, END) == []
    assert len(keys(trust, None, END, [builders.signer(Role.BEAT).key_id])) == 1
    assert len(keys(with_old_and_new_keys(Role.BEAT, 1), None, END)) == 2


def test_the_keys_that_signed_the_epoch_are_required_until_it_is_the_floor():
    trust = with_old_and_new_keys(Role.EPOCH, 2)
    epoch = builders.make_epoch(trust)
    assert ["epoch renew" in entry.advice for entry in keys(trust, epoch, END)] == [True, True]
    floors = rotation.floors(Mark(seq=1, sha256=epoch.sha256))
    assert keys(with_old_and_new_keys(Role.EPOCH, 2, floors=floors), epoch, END) == []


def test_times_are_shown_for_people():
    texts = [expiry.format_left(ms) for ms in (30 * DAY_MS - 900, DAY_MS, 1000, -300_000)]
    assert texts == ["in 30 days", "in 24 hours", "in 1 second", "5 minutes ago"]
    assert expiry.format_date(2**53) == "9999-12-31T23:59:59+00:00"
