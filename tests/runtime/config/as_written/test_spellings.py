"""Values are read in each spelling that has one meaning, and the schemas accept these too."""

import jsonschema
import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from sidecar.cli.options.common_options import DURATION, Word
from sidecar.policy.manifests import loader
from sidecar.policy.manifests.schema import schema as manifest_schema
from sidecar.runtime.config import fingerprint, units
from sidecar.runtime.config.as_written import spellings
from sidecar.runtime.config.json_schema import schema
from sidecar.runtime.config.read import read_sidecar
from tests.runtime.config.builders import SIDECAR, write

CONFIG = (
    SIDECAR
    + """\
    poll: %s
  workers: %s
  log: {level: %s}
  limits: {body: %s, connections: %s}
  audit: {clientAddress: %s, sinks: [{name: a, kind: %s, required: %s, maxLag: %s}]}
"""
)
POLICY = """\
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: p}
spec:
  failurePolicy: %s
  parent: {required: %s, maxAge: %s}
  rules: [{name: a, action: %s, paths: [/a], inFlight: %s}]
"""


@pytest.mark.parametrize(
    ("text", "value_ms"),
    [
        ("500 ms", 500), ("500\xa0ms", 500), ("0.5s", 500), (".5S", 500), ("1.001s", 1001),
        ("1m30s", 90_000), ("1m 05s", 65_000), ("1h0m0s", 3_600_000), ("2 Minutes", 120_000),
        (" 4s\r\n", 4000), ("1d12h", 129_600_000), ("1w", 604_800_000),
    ],
)  # fmt: skip
def test_a_duration_is_the_same_in_files_and_options(text, value_ms):
    assert units.duration(text) == DURATION.convert(text, None, None) == value_ms


@pytest.mark.parametrize(
    ("read", "text", "cause"),
    [
        (units.duration, "1M", "minutes or months"),
        (units.duration, "1y", "write days"),
        (units.duration, "1m30", "the unit is missing"),
        (units.duration, "1,500s", "without a comma"),
        (units.duration, "2.000ms", "without a point"),
        (units.duration, "0.5ms", "not a whole number"),
        (units.duration, "5s5s", "each unit once"),
        (units.size, "64MB", "write MiB"),
        (units.size, "64k", "write KiB"),
        (units.count, "010", "whole number"),
    ],
)
def test_a_spelling_with_two_meanings_is_refused_with_the_cause(read, text, cause):
    with pytest.raises(ValueError, match=cause):
        read(text)


@given(st.from_regex(r" ?([015]{0,2}\.?5? ?(ms|S|m|Hours|d)? ?){1,2}", fullmatch=True))
def test_the_schema_accepts_each_duration_that_is_read(text):
    try:
        value_ms = units.duration(text)
    except ValueError:
        return
    jsonschema.Draft202012Validator(spellings.DURATION.schema(zero=not value_ms)).validate(text)


def test_the_spelling_does_not_change_a_configuration_or_its_digest(tmp_path):
    plain = CONFIG % (
        "500ms",
        "auto",
        "warning",
        "1536KiB",
        10000,
        "false",
        "stdout",
        "true",
        "90s",
    )
    typed = CONFIG % ("0.5 s", "Auto", "WARN", "1.5 Mi", '"10_000"', "'No'", "STDOUT", 1, "1m30s")
    one, other = (read_sidecar(write(tmp_path, text), {}) for text in (plain, typed))
    assert one.config == other.config
    assert fingerprint.digest(one.origins) == fingerprint.digest(other.origins)
    jsonschema.Draft202012Validator(schema("SidecarConfig")).validate(yaml.safe_load(typed))


def test_a_duration_in_a_list_keeps_the_text_that_existing_digests_cover(tmp_path):
    text = SIDECAR + "  audit: {sinks: [{name: a, kind: stdout, timeout: 60s}]}\n"
    shown = {one.path: one.value for one in read_sidecar(write(tmp_path, text), {}).origins}
    assert shown["spec.audit.sinks[0].timeout"] == "60s"


@pytest.mark.parametrize(("flag", "spelt"), [("true", "'Yes'"), ("false", "FALSE")])
def test_the_spelling_does_not_change_the_signed_bytes_of_a_policy(tmp_path, flag, spelt):
    plain = POLICY % ("Fail", flag, "1500ms", "deny", "cut")
    typed = POLICY % ("fail", spelt, "1.5 s", "DENY", "Cut")
    assert loader.load(write(tmp_path, typed)) == loader.load(write(tmp_path, plain))
    jsonschema.Draft202012Validator(manifest_schema("GatePolicy")).validate(yaml.safe_load(typed))


def test_the_word_of_an_option_is_read_in_any_case():
    assert Word(["GatePolicy", "Profile"]).convert("gatepolicy", None, None) == "GatePolicy"
