"""Run the test cases that lie beside a policy against the bytes that are about to be signed.

The cases of a policy are in `cases/NAME.yaml` or `cases.yaml` in its folder. They are meant for it
if they name its file, or a policy with the same name. Whatever goes wrong here is only a warning,
because a broken test must not delay an urgent change. With `--strict`, the commands refuse instead.
"""

import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from sidecar.core.reason import ProtocolError
from sidecar.core.rules import policy, routes
from sidecar.policy.manifests.manifest import ResourceError
from sidecar.policy.testing import cases
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.terminal import CliError

FAILED_MAX = 10  # named for one file


def case_warnings(files: Iterable[object], policy_raw: bytes, routes_raw: bytes) -> list[str]:
    """Return a warning for each test case that fails, and for cases that could not be run.

    Args:
        files: The values of --policy and --routes. The first path among them says where to look;
            digests and None are ignored.
        policy_raw: The policy that is about to be signed.
        routes_raw: The route table that will apply with it.
    """
    source = next((one for one in files if isinstance(one, Path)), None)
    if source is None:
        return []
    nearby = (f"cases/{source.name.partition('.')[0]}.yaml", "cases.yaml")
    found = next((one for name in nearby if os.path.lexists(one := source.parent / name)), None)
    if found is None:
        return []
    try:
        return [*_run(found, source, policy_raw, routes_raw)]
    except ResourceError as error:
        why = str(error.problems[0])
    except CliError as error:  # an expression of the policy that they name needs the compiler
        why = error.message
    except OSError as error:
        why = error.strerror or str(error)
    except ProtocolError as error:
        why = error.detail
    return [f"the test cases in {found} could not be run: {why}"]


def refuse_if_any(warnings: Sequence[str]) -> None:
    """Do what `--strict` asks for.

    Raises:
        CeremonyError: there is a warning about test cases.
    """
    if warnings:
        raise CeremonyError(f"stopped because of --strict: {'; '.join(warnings)}")


def _run(file: Path, source: Path, policy_raw: bytes, routes_raw: bytes) -> Iterator[str]:
    signed = policy.parse(policy_raw)
    suite = cases.load(file, table=routes.parse(routes_raw))
    if suite is None:
        yield f"{file} was not run, because it has no test cases"
        return
    if not any(path.samefile(source) or one.name == signed.name for path, one in suite.policies):
        yield f"the test cases in {file} were not run, as they are not for policy {signed.name}"
        return
    results = cases.run(replace(suite, policies=((source, signed),)))
    failed = [one for one in results if not one.passed]
    for one in failed[:FAILED_MAX]:
        yield (
            f"the test case {one.case.name!r} in {file} fails under the new epoch: expected "
            f"{one.case.expected}, found {one.actual}"
        )
    if rest := failed[FAILED_MAX:]:
        yield f"{len(rest)} more test cases in {file} fail; see: epochgate policy test --help"
