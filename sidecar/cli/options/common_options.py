"""Options and types of option values that many commands share."""

import os
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import TypeVar

import click

from sidecar.runtime.config.as_written import spellings
from sidecar.runtime.host import file_kind

F = TypeVar("F", bound=Callable[..., object])


class _Folder(click.Path):
    """A folder. A file in its place is named as what it is."""

    def convert(
        self,
        value: str | os.PathLike[str],
        param: click.Parameter | None,
        ctx: click.Context | None,
    ) -> str | bytes | os.PathLike[str]:
        path = Path(value)
        found = file_kind.recognize(path)
        if found is not None and found is not file_kind.FileKind.EMPTY:
            self.fail(f"{path} is {found.title}, not a folder{found.advice(path)}", param, ctx)
        return super().convert(value, param, ctx)


FILE = click.Path(path_type=Path, dir_okay=False)
FOLDER = _Folder(path_type=Path, file_okay=False)
EXISTING_FILE = click.Path(path_type=Path, dir_okay=False, exists=True)
EXISTING_PATH = click.Path(path_type=Path, exists=True)
EXISTING_FOLDER = _Folder(path_type=Path, file_okay=False, exists=True)


_DURATION = replace(spellings.DURATION, wanted="a duration like 500ms, 4s, 24h or 365d")


class Duration(click.ParamType[int]):
    """A duration like `500ms`, `4s`, `24h` or `365d`, converted to milliseconds."""

    name = "duration"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> int:
        """Return the milliseconds; click also passes values that are converted already."""
        if isinstance(value, int):
            return value
        text = str(value)
        try:
            return _DURATION.read(text)
        except ValueError as error:
            self.fail(f"{text!r} {error}", param, ctx)


DURATION = Duration()


class Word(click.Choice[str]):
    """One of a few words, typed in any case. The help shows the words as they are given."""

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        """Return the word as it is spelt in the list."""
        return super().convert(spellings.word(str(value), self.choices) or value, param, ctx)


class _Format(Word):
    """`json`, or the output for people, which a command knows under one of its two names."""

    def __init__(self, for_people: str) -> None:
        super().__init__(["table", "text", "json"])
        self._for_people = for_people

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        return "json" if super().convert(value, param, ctx) == "json" else self._for_people


def output_option(command: F) -> F:
    """Add `-o`, passed as `output` with the value `table` or `json`."""
    return _output_option("table")(command)


def text_output_option(command: F) -> F:
    """Add `-o`, passed as `output` with the value `text` or `json`, for commands without tables."""
    return _output_option("text")(command)


def _output_option(default: str) -> Callable[[F], F]:
    return click.option(
        "-o",
        "--output",
        "output",
        type=_Format(default),
        default=default,
        help="Output format. `table` and `text` both select the default, which is for people.",
    )
