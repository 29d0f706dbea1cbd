"""Files for other programs: the proof of an inclusion, and the policy of logs and witnesses."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.log import tlog_policy, tlog_proof
from sidecar.core.log.cosignature import WitnessKey
from sidecar.core.log.note import NoteKey
from sidecar.core.log.tlog_proof import HASHES_MAX, MAX_BYTES, TlogProof
from sidecar.core.objects.trust import Role
from sidecar.core.reason import ProtocolError
from tests.audit.journals import KEY
from tests.support import builders

NOTE = b"log\n5\n" + b"A" * 43 + b"=\n\n\xe2\x80\x94 log AAAAAAAA\n"
ONE = TlogProof(3, (b"\x01" * 32, b"\x02" * 32), NOTE)


def test_the_example_of_the_specification_is_written() -> None:
    assert ONE.encode() == (
        b"c2sp.org/tlog-proof@v1\n"
        b"index 3\n"
        b"AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=\n"
        b"AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI=\n"
        b"\n" + NOTE
    )


@given(
    st.integers(0, 2**62),
    st.lists(st.binary(min_size=32, max_size=32), max_size=HASHES_MAX).map(tuple),
)
def test_a_proof_survives_encoding_and_parsing(index: int, hashes: tuple[bytes, ...]) -> None:
    made = TlogProof(index, hashes, NOTE)
    assert tlog_proof.parse(made.encode()) == made


def test_extra_data_is_ignored() -> None:
    raw = ONE.encode().replace(b"index 3", b"extra Zm9v\nindex 3")
    assert tlog_proof.parse(raw) == ONE


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b"tlog-proof@v1", b"tlog-proof@v2"),
        (b"index 3", b"index 03"),
        (b"index 3", b"index -3"),
        (b"index 3", b"index 3 "),
        (b"index 3", b"index \xc2\xb3"),
        (b"index 3\n", b""),
        (b"AQEB", b"AQE"),
        (b"QE=", b"QF="),
        (b"AQEB", b"AQ!B"),
        (b"\n\n", b"\n"),
    ],
)
def test_other_files_are_refused(old: bytes, new: bytes) -> None:
    raw = ONE.encode()
    with pytest.raises(ProtocolError):
        tlog_proof.parse(raw.replace(old, new))


def test_an_oversized_file_is_refused() -> None:
    with pytest.raises(ProtocolError):
        tlog_proof.parse(bytes(MAX_BYTES + 1))
    with pytest.raises(ProtocolError):
        tlog_proof.parse(TlogProof(0, (bytes(32),) * (HASHES_MAX + 1), NOTE).encode())


FIRST, SECOND = (WitnessKey(f"w/{n}", builders.signer(Role.WITNESS, n).public) for n in (1, 2))


def test_the_policy_contains_logs_witnesses_and_threshold() -> None:
    assert tlog_policy.format_policy(
        [KEY, NoteKey("b", KEY.public)], [FIRST, SECOND], 2
    ).splitlines() == [
        f"log {KEY}",
        f"log {NoteKey('b', KEY.public)}",
        f"witness w1 {FIRST}",
        f"witness w2 {SECOND}",
        "group witnesses 2 w1 w2",
        "quorum witnesses",
    ]


def test_without_witnesses_no_cosignature_is_required() -> None:
    assert tlog_policy.format_policy([KEY], [], 1) == f"log {KEY}\nquorum none\n"


def test_a_threshold_that_cannot_be_reached_is_an_error() -> None:
    with pytest.raises(AssertionError):
        tlog_policy.format_policy([KEY], [FIRST], 2)
