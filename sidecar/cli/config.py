"""`epochgate config`: check and show configuration files."""

import os
from pathlib import Path

import click

from sidecar import clock
from sidecar.cli.options.common_options import EXISTING_FILE, output_option
from sidecar.cli.output import console
from sidecar.cli.output.console import print_json, table
from sidecar.config.check import against_trust, guarantee
from sidecar.config.json_schema import schema as json_schema
from sidecar.config.keys import KINDS
from sidecar.config.problem import ConfigError
from sidecar.config.read import read_any
from sidecar.config.sections import SidecarConfig
from sidecar.core.objects import trust as trust_document

EXAMPLES = """\b
Examples:
  epochgate config check sidecar.yaml --trust trust.json
  epochgate config show sidecar.yaml
"""


@click.group(epilog=EXAMPLES)
def config() -> None:
    """Check and show configuration files."""


@config.command(epilog="\b\nExample:\n  epochgate config check sidecar.yaml --trust trust.json")
@click.argument("file", type=EXISTING_FILE)
@click.option(
    "--trust",
    "trust_file",
    type=EXISTING_FILE,
    help="Trust document of the fleet. With this file, the command also checks that the "
    "configuration respects the limits in the trust document.",
)
def check(file: Path, trust_file: Path | None) -> None:
    """Check the configuration in FILE.

    The command lists every mistake with its line. With --trust, the command also prints how many
    peers may fail. It also prints how long the sidecar may still use a replaced epoch.
    """
    loaded = read_any(file, os.environ, trust=trust_file)
    if trust_file is None:
        console.print_text(f"ok: {file}; use --trust to check it against a trust document")
        return
    trust = trust_document.parse(trust_file.read_bytes(), clock.now().wall)
    problems = against_trust(loaded.config, trust, None)
    if problems:
        raise ConfigError(problems)
    console.print_text(f"ok: {file}, with trust version {trust.version} of {trust.domain}")
    if isinstance(loaded.config, SidecarConfig):
        for name, value in guarantee(loaded.config, trust).items():
            console.print_text(f"  {name} = {value}")


@config.command(epilog="\b\nExample:\n  EPOCHGATE_SYNC__POLL=1s epochgate config show sidecar.yaml")
@click.argument("file", type=EXISTING_FILE)
@output_option
def show(file: Path, output: str) -> None:
    """Print the effective value of each configuration key.

    The command also prints where each value was set. Environment variables override the values in
    FILE. Password files are not read.
    """
    origins = read_any(file, os.environ).origins
    if output == "json":
        print_json([{"path": s.path, "value": s.value, "origin": s.origin} for s in origins])
    else:
        table(["path", "value", "origin"], [(s.path, s.value, s.origin) for s in origins])


@config.command(epilog="\b\nExample:\n  epochgate config schema SidecarConfig > sidecarconfig.json")
@click.argument("kind", type=click.Choice(list(KINDS)))
def schema(kind: str) -> None:
    """Print the JSON Schema of configuration files, for editors."""
    print_json(json_schema(kind))
