"""`epochgate audit digest`: make the digest by which the requests of one caller are found."""

from pathlib import Path

import click

from sidecar import terminal
from sidecar.cli.options.common_options import text_output_option
from sidecar.cli.options.subject_options import DIGEST_KEYS, make_digests

EXAMPLE = """\b
Example:
  epochgate audit digest alice --digest-key DIGEST_KEY_FILE
"""


@click.command(epilog=EXAMPLE)
@click.argument("name")
@DIGEST_KEYS
@text_output_option
def digest(name: str, digest_keys: tuple[Path, ...], output: str) -> None:
    """Print the digest that audit records contain instead of the caller NAME.

    NAME is the exact value of the header that the policy names in audit.subject. The command prints
    KEY_ID:DIGEST, one line for each key. Give this line to an auditor, who can use it with
    --subject-digest of `audit query`, `stats` and `report`, and does not need the key.
    """
    if not digest_keys:
        raise click.UsageError("name the file with the key of the sidecars with --digest-key")
    digests = make_digests("subject", name, digest_keys)
    if output == "json":
        terminal.print_json([{"key_id": one.key_id, "subject_h": one.value} for one in digests])
    else:
        terminal.print_text(*digests)
