"""Check that a short beat is only another encoding of a signed one.

B1  what a sidecar makes of a short beat is, byte for byte, an envelope that was signed
B2  the short beat that an authority writes stands for the whole beat that it writes

A short beat that does not fit has to count as absent. I4 notices if it gives a lease, S5 if it is
taken for a contradiction, and `promise.py` if it keeps a sidecar from reading the whole beat.
"""

from collections.abc import Sequence

from sidecar.core.follower.events import WriteCommand
from sidecar.core.peers.high_water_marks import Marks
from tests.system.simulation.look import Look, violated
from tests.system.simulation.rounds import short_beats


def b1_stored_beats_were_signed(look: Look, stored: Marks) -> None:
    """B1: the envelopes in the state file, which may become evidence, are the signed ones."""
    for mark in stored.beats.values():
        if mark.envelope.encode() not in look.truth.beats_by_raw:
            violated("B1", f"{look.name} stores an envelope of beat {mark.seq} that nobody made")


def b2_both_forms_agree(name: str, lines: Sequence[WriteCommand]) -> None:
    """B2: a batch that writes a short beat has written the same beat as a whole before."""
    expected: dict[str, bytes] = {}
    for key, value in ((str(line[1]), line[2]) for line in lines if line[0] == "SET"):
        if short_beats.BEAT in key:
            expected[short_beats.short_key(key)] = short_beats.shorten(value)
        elif short_beats.SHORT in key and value != expected.get(key):
            violated("B2", f"{name} writes a short beat that does not follow its whole one")
