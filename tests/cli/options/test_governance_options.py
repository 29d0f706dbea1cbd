"""--governance and --trust say what is missing."""

import pytest

from sidecar.cli.options.governance_options import GovernanceOptions
from sidecar.terminal import CliError
from tests.support import builders


def test_incomplete_options_and_a_folder_without_records_are_errors(tmp_path):
    trust_file = tmp_path / "trust.json"
    trust_file.write_bytes(builders.trust_bytes())
    for options, advice in (
        (GovernanceOptions((), trust_file), "use --governance"),
        (GovernanceOptions((tmp_path,), None), "use --trust"),
        (GovernanceOptions((tmp_path,), trust_file), "name its state folder"),
    ):
        with pytest.raises(CliError, match=advice):
            options.load(required=True)
