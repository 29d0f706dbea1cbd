"""Names of key holders: which the trust document takes, and how signers are shown."""

import re
import sys

import pytest

from sidecar.core import canonical, escape, readable
from sidecar.core.objects.signers import name_keys, signed_by
from sidecar.core.objects.trust import HOLDER_PATTERN, Role
from sidecar.core.reason import ProtocolError
from tests.support import builders
from tests.support.rotation import NAMES, NO_NAMES, with_holders

FIRST, SECOND = (key.key_id for key in builders.signers(Role.EPOCH, 2))


def named(name):
    return builders.make_trust(keys=with_holders({(Role.EPOCH, 1): name})).body


@pytest.mark.parametrize("name", NAMES)
def test_a_name_in_any_script_is_shown_with_16_digits_of_the_key(name):
    assert name_keys([FIRST, SECOND], named(name)) == f"{name} ({FIRST[:16]}), {SECOND[:16]}"


@pytest.mark.parametrize("name", [*NO_NAMES, None])
def test_a_document_with_an_empty_long_or_misleading_name_is_refused(name):
    with pytest.raises(ProtocolError):
        named(name)


def test_a_name_can_have_exactly_the_characters_that_a_terminal_gets_unescaped():
    is_name = re.compile(HOLDER_PATTERN).match
    letters = map(chr, (*range(0x20000), *range(0xDFF00, 0xE0200), sys.maxunicode))
    assert [
        one for one in letters if bool(is_name(one)) != (escape.terminal_line(one) == one)
    ] == []


def test_only_a_document_with_a_name_needs_the_new_version():
    plain = canonical.dump(builders.trust_body())
    assert b"holder" not in plain
    assert readable.features_in([plain]) == []
    assert readable.features_in([canonical.dump(named("Ada"))]) == [readable.KEY_HOLDERS]


def test_signers_are_counted_against_their_role():
    assert str(signed_by(named("Ada"), Role.EPOCH, [FIRST, FIRST])) == (
        f"Ada ({FIRST[:16]}); 1 of 3 epoch keys, 2 needed"
    )
