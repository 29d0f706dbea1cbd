"""Options of commands that read what authorities have recorded: --governance and --trust."""

import functools
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import click

from sidecar.audit_report import governance
from sidecar.audit_report.governance import ALWAYS, Governance, NoGovernanceError
from sidecar.audit_report.period import Period
from sidecar.cli.options.common_options import EXISTING_FOLDER, FILE
from sidecar.cli.options.journal_options import progress_reporter
from sidecar.cli.options.peer_options import load_trust
from sidecar.terminal import BAD_DATA, USAGE, CliError


@dataclass(frozen=True, slots=True)
class GovernanceOptions:
    """The values of --governance and --trust, before any file is read."""

    folders: tuple[Path, ...]
    trust_file: Path | None

    def check(self, *, required: bool = False) -> None:
        """Check that the options are complete and name the right kinds of files.

        Raises:
            CliError: they do not, or `required` is set and there is no folder.
        """
        if required and not self.folders:
            raise CliError(
                "no governance folder specified; use --governance with the state folder of an "
                "authority, or with the output of `epochgate governance export`",
                USAGE,
            )
        if self.folders and self.trust_file is None:
            raise CliError("--governance needs a trust document; use --trust trust.json", USAGE)
        if self.trust_file is not None:
            load_trust(self.trust_file)
        try:
            for folder in self.folders:
                governance.open_folder(folder)
        except NoGovernanceError as error:
            raise CliError(f"--governance: {error}", BAD_DATA) from None

    def load(self, period: Period = ALWAYS, *, required: bool = False) -> Governance:
        """Verify the folders; without any, the result has no history and no instances.

        Raises:
            CliError: as `check` does.
        """
        self.check(required=required)
        return governance.load(self.folders, self.trust_file, progress_reporter(), period)


GOVERNANCE = click.option(
    "--governance",
    "governance_folders",
    type=EXISTING_FOLDER,
    multiple=True,
    metavar="FOLDER",
    help="State folder of an authority, a backup of it, or the output of `epochgate governance "
    "export`. Repeat the option for each authority.",
)


def governance_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add --governance and --trust, passed as one `GovernanceOptions` named `governance`."""

    @GOVERNANCE
    @click.option(
        "--trust",
        "trust_file",
        type=FILE,
        help="Trust document with the public keys of the fleet, in any version. The "
        "records of the authorities are verified with it.",
    )
    @functools.wraps(command)
    def resolved(
        *, governance_folders: tuple[Path, ...], trust_file: Path | None, **rest: object
    ) -> None:
        command(governance=GovernanceOptions(governance_folders, trust_file), **rest)

    return resolved
