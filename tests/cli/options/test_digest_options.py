"""Options that require digests, and how `epochgate measure` prints them."""

import shlex
from typing import Any

import click
import pytest
from click.testing import CliRunner

from sidecar.cli.options.digest_options import (
    format_options,
    merge_runtime,
    runtime_options,
    runtime_rows,
    take_runtime,
)
from sidecar.core.objects.epoch import NO_DEMANDS, Runtime

ONE, TWO = "1" * 64, "2" * 64
FOUND: list[Runtime] = []


@click.command()
@runtime_options
def command(**said: Any) -> None:
    FOUND.append(take_runtime(said))
    assert said == {}


def run(*arguments: str) -> Runtime:
    result = CliRunner().invoke(command, arguments, standalone_mode=False)
    if result.exception is not None:
        raise result.exception
    return FOUND.pop()


def test_without_options_no_digest_is_required() -> None:
    assert run() == NO_DEMANDS
    assert list(runtime_rows(NO_DEMANDS)) == []


def test_printed_options_can_be_pasted() -> None:
    lines = format_options(ONE, TWO, "a digest; rm -rf", {"weights": ONE, "gone": None})
    assert run(*shlex.split(" ".join(lines))) == Runtime(
        image_digests=("a digest; rm -rf",),
        code_sha256=(ONE,),
        config_sha256=(TWO,),
        model_digests={"weights": ONE},
    )
    assert format_options(None, None, None, {}) == []


def test_given_options_replace_digests_and_the_others_stay() -> None:
    before = Runtime(("i",), (ONE,), (ONE,), {"weights": ONE})
    said = Runtime((), (TWO,), (TWO,), {"other": TWO})
    assert merge_runtime(said, {"code_sha256", "policy"}, before) == Runtime(
        ("i",), (TWO,), (ONE,), {"weights": ONE}
    )
    assert merge_runtime(said, {"model"}, before).model_digests == {"other": TWO}
    named = {"image_digest", "config_sha256", "code_sha256", "model"}
    assert merge_runtime(said, named, before) == said, "every option has its field"


@pytest.mark.parametrize(
    "given",
    [
        ("--code-sha256", ONE.replace("1", "g")),
        ("--code-sha256", "1" * 63),
        ("--config-sha256", "sha256:" + ONE),
        ("--model", ONE),
        ("--model", f"weights={ONE}0"),
        ("--model", f"Two words={ONE}"),
        ("--model", f"weights={ONE}", "--model", f"weights={TWO}"),
    ],
)
def test_impossible_digests_are_refused(given: tuple[str, ...]) -> None:
    with pytest.raises(click.UsageError):
        run(*given)
