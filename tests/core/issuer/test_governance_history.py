"""Which copy of a governance log is continued."""

import pytest

from sidecar.audit.format import checkpoints
from sidecar.core.issuer import governance
from sidecar.core.issuer.governance_history import LogCopy, choose, open_checkpoint
from sidecar.core.log import merkle
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.objects.trust import Role
from sidecar.core.reason import ProtocolError, Reason
from tests.support import builders

KEY = builders.signer(Role.LOG)


def signed(origin, letters, key=KEY):
    tree = merkle.Tree()
    for letter in letters:
        tree.append(merkle.leaf_hash(letter.encode()))
    return checkpoints.sign_checkpoint(Checkpoint(origin, tree.size, tree.root()), key).encode()


def log(letters, generation=1):
    """Return a log with one record for each letter."""
    raw = signed(governance.origin("test", KEY.key_id, generation), letters)
    return LogCopy(raw, open_checkpoint(raw, "test", [KEY.public]), [x.encode() for x in letters])


@pytest.mark.parametrize(
    ("local", "others", "beat", "chosen"),
    [
        ("ab", ["abc", "abcd"], "abc", "abcd"),
        ("abcd", ["abc"], "abc", "abcd"),
        ("abxyz", ["abc"], "abc", "abc"),
        ("abc", ["abxyz"], "ab", "abc"),
        ("abxyz", ["ab"], "abc", None),
        ("ab", [], "abc", None),
    ],
)
def test_the_longest_copy_that_contains_the_beat_goes_on(local, others, beat, chosen):
    found = choose(log(local), map(log, others), [log(beat).head])
    assert (found and b"".join(found.records).decode()) == chosen


def test_a_later_generation_replaces_a_longer_log_but_not_the_reverse():
    first, second = log("abc"), log("g", 2)
    assert choose(first, [second], [log("abcd").head]) is second
    assert choose(first, [], [second.head]) is None


@pytest.mark.parametrize("records", [[b"a"], [b"a", b"x"]])
def test_records_that_do_not_match_the_checkpoint_are_no_copy(records):
    with pytest.raises(ProtocolError):
        LogCopy(log("ab").signed_note, log("ab").head, records)


@pytest.mark.parametrize("middle", ["other/governance", "test/governance-1", "test/governance-0"])
def test_each_generation_has_one_origin(middle):
    with pytest.raises(ProtocolError) as raised:
        open_checkpoint(signed(f"epochgate/{middle}/{KEY.key_id[:16]}", "a"), "test", [KEY.public])
    assert raised.value.reason is Reason.KEY_UNKNOWN


def test_a_checkpoint_that_another_key_signed_is_refused():
    raw = signed(governance.origin("test", KEY.key_id, 2), "a", builders.signer(Role.LOG, 2))
    with pytest.raises(ProtocolError):
        open_checkpoint(raw, "test", [KEY.public])


@pytest.mark.parametrize("shared", [0, 255, 256, 600, 700])
def test_a_copy_is_the_same_whichever_known_copy_it_is_built_on(shared):
    letters = "abcdefg" * 100
    whole, known = log(letters), log(letters[:shared] + "x" * (600 - shared))
    copy = LogCopy(whole.signed_note, whole.head, whole.records, known)
    assert copy.leaves == whole.leaves
    assert all(copy.contains(log(letters[:size]).head) for size in (1, 256, 257, 512, 700))
    assert copy.contains(known.head) == (shared >= 600)


def test_a_known_copy_does_not_make_other_records_pass():
    known = log("a" * 600)
    with pytest.raises(ProtocolError):
        LogCopy(known.signed_note, known.head, [b"x", *known.records[1:]], known)
