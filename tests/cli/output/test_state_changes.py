"""Records of state changes are lines that a person can read."""

from typing import get_args

import pytest

from sidecar.cli.options.journal_options import format_record
from sidecar.core.log.record import StateChangeRecord, StateType
from tests.support import builders

ORDER = {"scope": {"kind": "model", "value": "llama"}, "reason": "a leak", "requested_by": "Ada"}


def line(kind, detail):
    entry = StateChangeRecord("0" * 16, detail, "pod", "0" * 64, 0, 0, kind, 1)
    return format_record(entry).partition(" ")[2]


@pytest.mark.parametrize(
    ("kind", "detail", "expected"),
    [
        ("halt", {**ORDER, "action": "halt", "clears": None, "id": "ab"},
         'halt model llama reason: "a leak" says it is: "Ada" id=ab'),
        ("halt", {**ORDER, "action": "clear", "clears": "ab"},
         'clear of ab reason: "a leak" says it is: "Ada"'),
        ("transition", {"from": "running", "to": "halted", "reason": "EG905", "causes": ["EG905"]},
         "transition from running to halted because of EG905 starting"),
        ("gap", {"denied": {"EG905": 3}, "first_ms": 0},
         "gap of denials that were only counted: 3 EG905 starting "
         "first_ms=1970-01-01T00:00:00.000Z"),
        ("lifecycle", {"step": 8, "ok": True}, "lifecycle step 8 (approval) passed"),
        ("runtime", {"models": {"m": "a" * 64}}, "runtime models={m=aaaaaaaaaaaaaaaa}"),
    ],
)  # fmt: skip
def test_a_change_is_described_in_words(kind, detail, expected):
    assert line(kind, detail) == expected


def test_an_epoch_shows_its_content_instead_of_its_envelope():
    raw = builders.epoch_bytes(builders.make_trust(), enforcement="observe", reason="a trial")
    text = line("epoch", {"seq": 1, "envelope": raw.decode()})
    assert text.startswith('epoch 1 reason: "a trial" enforcement=observe policy=sha256:')
    assert len(text) < 200


@pytest.mark.parametrize("kind", get_args(StateType))
@pytest.mark.parametrize("value", [None, [[]], {"a": {}}, 2**53, "\ud800"], ids=ascii)
def test_fields_of_any_type_are_printed(kind, value):
    names = ("scope", "reason", "envelope", "denied", "step", "before", "causes", "seq")
    assert line(kind, dict.fromkeys(names, value)).startswith(kind)
