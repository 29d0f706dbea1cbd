"""Read from a folder which policy and routes each service should have, and plan such an epoch.

    policy.yaml, routes.yaml                 the default
    services/NAME/policy.yaml, routes.yaml   the entry of a service; one of them is enough

* The folder may come from a pull request. So no link or rollout may lead out of it: an error
  message would quote the file at which it points.
* Below `services`, an unknown name is an error. Beside it, users keep files of their own, so a name
  that looks like a mistake is only worth a warning.
* The files say nothing about profiles, digests, the scope or limits, so these stay as they are.
"""

import difflib
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from msgspec import UNSET

from sidecar import terminal
from sidecar.authority.signing import object_signer, service_entries
from sidecar.authority.signing.epoch_plan import (
    FIRST_LIFE_MS,
    EpochPlan,
    ServiceEntries,
    policy_ref,
    routes_ref,
)
from sidecar.authority.signing.newest_epoch import NewestEpoch
from sidecar.cli.output.suggestions import suggest_name
from sidecar.core.objects.services import NO_ENTRY
from sidecar.deployment.scaffold import accounts
from sidecar.deployment.scaffold.policies import CASES_FILE, POLICY_FILE, ROUTES_FILE
from sidecar.policy.manifests import loader
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.terminal import CliError

SERVICES = "services"
_FILES = (POLICY_FILE, ROUTES_FILE)
_ALIKE = 0.8  # as difflib measures it; `policy.yml` is above, `values.yaml` below


@dataclass(frozen=True, slots=True)
class WantedFiles:
    """The canonical bytes of the files in a folder.

    Attributes:
        policy: The default policy.
        routes: The default route table.
        by_service: Name of a service -> its policy and its route table; None for the default.
        warnings: What is not read, although it seems meant to be.
    """

    policy: bytes
    routes: bytes
    by_service: Mapping[str, tuple[bytes | None, bytes | None]]
    warnings: tuple[str, ...] = ()

    def entries(self, base: ServiceEntries) -> ServiceEntries:
        """Return entries with these files, and with the profiles and digests of `base`."""
        for service in {**base.by_service, **self.by_service}:
            policy, routes = self.by_service.get(service, (None, None))
            base = base.changed(
                service,
                policy,
                routes,
                policy=UNSET if policy is None else policy_ref(policy),
                routes=UNSET if routes is None else routes_ref(routes),
            )
        return base.without(*(name for name, one in base.by_service.items() if one == NO_ENTRY))

    def follow(self, before: NewestEpoch) -> EpochPlan:
        """Return the plan of the next epoch. What the files lack counts as removed on purpose.

        Raises:
            CeremonyError: a service is not in the scope of the epoch.
        """
        base = before.plan
        plan = base or EpochPlan(self.policy, self.routes, FIRST_LIFE_MS)
        plan = replace(
            plan, policy=self.policy, routes=self.routes, entries=self.entries(plan.entries)
        )
        for service in service_entries.changed_services(base, plan):
            if service in self.by_service and plan.services and service not in plan.services:
                raise CeremonyError(
                    f"{SERVICES}/{service} would have no effect, because the scope of the epoch "
                    f"does not include this service{suggest_name(service, plan.services)}; "
                    "`epochgate epoch issue --keep --only-service` changes the scope"
                )
        if before.epoch is None or base is None:
            return plan
        lost, replaced = service_entries.list_removals(base, plan)
        gone = object_signer.list_removals(plan, before.epoch, before.blobs)
        return replace(plan, removes=(*gone, *lost, *replaced))


def read(folder: Path) -> WantedFiles:
    """Return what the files of a folder say.

    Raises:
        CliError: a file is missing, or has a name or a place that means nothing.
        ResourceError: a file is wrong.
    """
    for name in _FILES:
        if not os.path.lexists(folder / name):
            raise CliError(
                f"{folder / name}: does not exist; name the folder of `epochgate init`, or a clone "
                "of it",
                terminal.BAD_DATA,
            )
    used: set[str] = set()  # also the policies that rollouts name

    def find(path: Path) -> Path:
        used.add(os.path.normpath(path))
        return _inside(path, folder)

    services = folder / SERVICES
    listed = _visible(services, folder) if os.path.lexists(services) else []
    contents = {path: _visible(path, folder) for path in listed}
    policy = loader.load_policy(find(folder / POLICY_FILE), find)
    routes = loader.load_routes(find(folder / ROUTES_FILE))
    by_service = {path.name: _read_service(path, contents[path], find) for path in listed}
    for path, content in contents.items():
        _check_service(path, [one for one in content if os.path.normpath(one) not in used])
        if by_service[path.name] == (None, None):
            problem = f"{path}: has neither {POLICY_FILE} nor {ROUTES_FILE}; add one, or remove it"
            raise CliError(problem, terminal.BAD_DATA)
    unused = [one for one in sorted(folder.iterdir()) if os.path.normpath(one) not in used]
    return WantedFiles(policy, routes, by_service, tuple(_find_strays(unused)))


def _read_service(
    path: Path, content: Collection[Path], find: Callable[[Path], Path]
) -> tuple[bytes | None, bytes | None]:
    policy, routes = path / POLICY_FILE, path / ROUTES_FILE
    return (
        loader.load_policy(find(policy), find) if policy in content else None,
        loader.load_routes(find(routes)) if routes in content else None,
    )


def _check_service(path: Path, unused: Iterable[Path]) -> None:
    if not accounts.is_name(path.name):
        problem = f"{path}: this is not the name of a service; {accounts.NAME_RULE}"
        raise CliError(problem, terminal.BAD_DATA)
    known = (*_FILES, CASES_FILE)
    for file in unused:
        if file.name not in known:
            raise CliError(
                f"{file}: would have no effect; the folder of a service has {', '.join(known)} and "
                f"the policy that a rollout names{suggest_name(file.name, known)}",
                terminal.BAD_DATA,
            )


def _visible(path: Path, folder: Path) -> list[Path]:
    """Return the content of a folder, without hidden files and notes for people."""
    if not _inside(path, folder).is_dir():
        raise CliError(
            f"{path}: is not a folder; the files of a service are {SERVICES}/NAME/{POLICY_FILE} "
            f"and {SERVICES}/NAME/{ROUTES_FILE}",
            terminal.BAD_DATA,
        )
    return sorted(
        one
        for one in path.iterdir()
        if not one.name.startswith(".") and not (one.suffix == ".md" and one.is_file())
    )


def _inside(path: Path, folder: Path) -> Path:
    if not Path(os.path.realpath(path)).is_relative_to(os.path.realpath(folder)):
        problem = f"{path}: leads out of the folder {folder}; put a copy of the file into it"
        raise CliError(problem, terminal.BAD_DATA)
    return path


def _find_strays(unused: Iterable[Path]) -> Iterator[str]:
    """Yield a warning for each file or folder that is not read, but seems meant to be."""
    for path in unused:
        if path.name == SERVICES or path.name.startswith("."):
            continue
        near = difflib.get_close_matches(path.name.lower(), (*_FILES, SERVICES), 1, _ALIKE)
        if near:
            yield f"{path.name} is not read; only {near[0]} is"
        elif any(any(path.glob(depth + name)) for name in _FILES for depth in ("", "*/")):
            yield f"{path.name} is not read; the files of a service belong in {SERVICES}/NAME"
