"""White space that cannot be seen either changes nothing or is named."""

import json

import pytest
import yaml

from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.read import read_sidecar
from tests.runtime.config.builders import SIDECAR, write

SAME = {
    "at line ends": SIDECAR.replace("\n", "\t\n"),
    "on blank lines": SIDECAR.replace("\n", "\n\t\n"),
    "before comments": SIDECAR.replace("\n", "\t# note\n\t# note\n"),
    "after colons": SIDECAR.replace(": ", ":\t"),
    "in json": json.dumps(yaml.safe_load(SIDECAR), indent="\t"),
    "separators": f"---\n{SIDECAR}---\n",
}


@pytest.mark.parametrize("text", SAME.values(), ids=list(SAME))
def test_tabs_and_separators_that_mean_nothing_are_ignored(tmp_path, text):
    wanted = read_sidecar(write(tmp_path, SIDECAR), {}).config
    assert read_sidecar(write(tmp_path, text), {}).config == wanted


@pytest.mark.parametrize(("indent", "name"), [("\t", "a tab"), ("\xa0 ", "a no-break space")])
def test_indentation_with_other_characters_is_named(tmp_path, indent, name):
    with pytest.raises(ConfigError, match=f":5:1: .*indented with {name}"):
        read_sidecar(write(tmp_path, SIDECAR.replace("  service", f"{indent}service")), {})


@pytest.mark.parametrize("key", ["apiVersion", "service", "file"])
def test_a_no_break_space_after_a_key_is_named(tmp_path, key):
    with pytest.raises(ConfigError, match="no-break space"):
        read_sidecar(write(tmp_path, SIDECAR.replace(f"{key}: ", f"{key}:\xa0")), {})
