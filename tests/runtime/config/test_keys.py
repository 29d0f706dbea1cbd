"""The keys of a configuration: their sections, descriptions, defaults and variables."""

import dataclasses
import subprocess
import sys

import pytest

from sidecar.runtime.config import sections
from sidecar.runtime.config.field import Field, Unit
from sidecar.runtime.config.keys import (
    AUTHORITY_FIELDS,
    KINDS,
    MEASURED,
    PEER,
    SIDECAR_FIELDS,
    SINK,
    WITNESS,
)

FIELDS = [*SIDECAR_FIELDS, *AUTHORITY_FIELDS]
FILLED = {
    "sync": sections.Sync,
    "limits": sections.Limits,
    "timeouts": sections.Timeouts,
    "audit": sections.Audit,
    "drain": sections.Drain,
    "integrity": sections.Integrity,
    "beat": sections.Beat,
}


@pytest.mark.parametrize(("prefix", "section"), FILLED.items())
def test_each_attribute_of_a_section_has_a_key(prefix: str, section: type) -> None:
    """A field without a key could never be set; a key without a field would be ignored."""
    keys = sorted(field.attribute for field in FIELDS if field.path.startswith(f"{prefix}."))
    assert keys == sorted(item.name for item in dataclasses.fields(section))


@pytest.mark.parametrize("field", FIELDS, ids=lambda field: field.path)
def test_every_key_has_a_description(field: Field) -> None:
    assert field.about


@pytest.mark.parametrize("field", [f for f in FIELDS if f.high], ids=lambda field: field.path)
def test_a_default_is_inside_its_bounds(field: Field) -> None:
    assert field.low <= field.high
    assert field.from_trust or isinstance(field.default, int)
    assert field.from_trust or field.low <= field.default <= field.high  # type: ignore[operator]


def test_what_changes_the_guarantee_has_no_built_in_default() -> None:
    required = {field.path for field in SIDECAR_FIELDS if field.required or field.from_trust}
    assert {"sync.quorum", "sync.ttl", "sync.skew", "sync.drift", "sync.peers"} <= required
    assert "trust.file" in required


@pytest.mark.parametrize("kind", KINDS)
def test_every_key_has_its_own_variable(kind: str) -> None:
    variables = [field.variable for field in KINDS[kind]]
    assert len(set(variables)) == len(variables)


@pytest.mark.parametrize(
    "fields", [PEER, MEASURED, WITNESS, SINK], ids=lambda fields: fields[0].path
)
def test_every_key_has_a_description_and_a_path_of_its_own(fields: tuple[Field, ...]) -> None:
    assert all(field.about for field in fields)
    assert len({field.path for field in fields}) == len(fields)


def test_variables_are_upper_case_words() -> None:
    named = {field.path: field.variable for field in SIDECAR_FIELDS}
    assert named["sync.poll"] == "EPOCHGATE_SYNC__POLL"
    assert named["audit.unsyncedMax"] == "EPOCHGATE_AUDIT__UNSYNCED_MAX"
    assert named["warmConnections"] == "EPOCHGATE_WARM_CONNECTIONS"


def test_values_are_shown_as_they_are_written() -> None:
    assert Field("x", Unit.PPM, "").show(2000) == "2000ppm"
    assert Field("x", Unit.DURATION, "").show(90_000) == "90s"
    assert Field("x", Unit.SIZE, "").show(65536) == "64KiB"
    assert Field("x", Unit.COUNT, "").show(3) == "3"


@pytest.mark.campaign
def test_the_descriptions_are_the_same_when_python_drops_docstrings() -> None:
    program = "from sidecar.runtime.config.keys import KINDS; print(ascii(KINDS))"
    printed = subprocess.check_output([sys.executable, "-OO", "-c", program], text=True)
    assert printed.strip() == ascii(KINDS)
