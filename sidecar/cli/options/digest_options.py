"""Options of `epochgate epoch issue` that require digests of code, configuration and files.

`epochgate measure` prints them, ready to be pasted.
"""

import re
import shlex
from collections.abc import Callable, Container, Iterator, Mapping
from typing import Any, TypeVar

import click
import msgspec

from sidecar.core.objects.epoch import Runtime

F = TypeVar("F", bound=Callable[..., object])

_SHA256 = re.compile(r"[0-9a-f]{64}")
NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,62}")  # as core.canonical.Name


# Parameter of the command -> field of `Runtime`.
_FIELDS = {
    "image_digest": "image_digests",
    "code_sha256": "code_sha256",
    "config_sha256": "config_sha256",
    "model": "model_digests",
}
RUNTIME_OPTIONS = frozenset(_FIELDS)


class _Digest(click.ParamType[str]):
    name = "sha256"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        sha256 = str(value).strip().lower()  # PowerShell prints digests in upper case
        if not _SHA256.fullmatch(sha256):
            self.fail(f"{str(value)[:80]!r} must be 64 digits 0-9 a-f", param, ctx)
        return sha256


class _Model(click.ParamType[tuple[str, str]]):
    name = "name=sha256"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> tuple[str, str]:
        if isinstance(value, tuple):
            return value
        name, _, sha256 = str(value).partition("=")
        sha256 = sha256.strip().lower()
        if not NAME.fullmatch(name) or not _SHA256.fullmatch(sha256):
            self.fail(f"{str(value)[:160]!r} must be NAME=SHA256, 64 digits 0-9 a-f", param, ctx)
        return name, sha256


def runtime_options(command: F) -> F:
    """Add --code-sha256, --config-sha256, --image-digest and --model, all of them repeatable."""
    for option, kind, text in (
        (
            "--model",
            _Model(),
            "Digest that a model file or folder must have on every sidecar. NAME "
            "is its name in integrity.files of the sidecar configuration. Repeat "
            "the option for each file or folder.",
        ),
        (
            "--image-digest",
            str,
            "Digest of the container image from which every sidecar must run. "
            "Repeat the option to accept several images.",
        ),
        (
            "--config-sha256",
            _Digest(),
            "Digest of the configuration that every sidecar must have. "
            "Repeat the option to accept several configurations.",
        ),
        (
            "--code-sha256",
            _Digest(),
            "Digest of the Epochgate code that every sidecar must run. "
            "Repeat the option to accept several versions.",
        ),
    ):
        command = click.option(option, multiple=True, type=kind, help=text)(command)
    return command


def take_runtime(options: dict[str, Any]) -> Runtime:
    """Remove these options from `options`, and return the digests that they require.

    Raises:
        click.UsageError: --model has two digests for one file.
    """
    models: list[tuple[str, str]] = options.pop("model")
    if len(dict(models)) < len(models):
        raise click.UsageError("--model has two digests for the same name; a file has only one")
    return Runtime(
        image_digests=tuple(options.pop("image_digest")),
        code_sha256=tuple(options.pop("code_sha256")),
        config_sha256=tuple(options.pop("config_sha256")),
        model_digests=dict(models),
    )


def merge_runtime(new: Runtime, given: Container[str], before: Runtime) -> Runtime:
    """Return the digests of an earlier epoch, replaced where the command line gives an option.

    Args:
        new: The digests from the command line.
        given: Names of the parameters that the command line gives.
        before: The digests that the earlier epoch requires.
    """
    changed = {field: getattr(new, field) for option, field in _FIELDS.items() if option in given}
    return msgspec.structs.replace(before, **changed)


def runtime_rows(runtime: Runtime) -> Iterator[tuple[str, object]]:
    """Yield the digests that an epoch requires, as rows of a table."""
    for name, digests in (
        ("code", runtime.code_sha256),
        ("image", runtime.image_digests),
        ("configuration", runtime.config_sha256),
    ):
        if digests:
            yield name, " or ".join(digests)
    for name, sha256 in runtime.model_digests.items():
        yield f"file {name}", sha256


def format_options(
    code: str | None, config: str | None, image: str | None, models: Mapping[str, str | None]
) -> list[str]:
    """Return the options that require the measured digests; unknown digests are left out."""
    digests = [("--code-sha256", code), ("--config-sha256", config), ("--image-digest", image)]
    options = [f"{option} {shlex.quote(value)}" for option, value in digests if value]
    return options + [f"--model {name}={sha256}" for name, sha256 in models.items() if sha256]
