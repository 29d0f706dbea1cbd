"""What a runbook consists of, and how it is read from YAML.

The commands of a runbook are lines for a POSIX shell, in a folder that has a context
(`.epochgate`). A value that only the operator knows is a shell variable in double quotes, such as
`"$AUDIT_DIR"`, and the runbook describes it in `variables`. Operators and drills set the variables
and then run the commands unchanged.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from sidecar.explain.data_files import load


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a runbook.

    Attributes:
        text: What to do and what to look for, in whole sentences.
        command: One line for the shell. It is empty if the step depends on the deployment, for
            example to restart a process.
        exit_status: The exit status of the command during the incident. For example, `epochgate
            check` exits with status 1 when it finds the problem.
    """

    text: str
    command: str = ""
    exit_status: int = 0


@dataclass(frozen=True, slots=True)
class Runbook:
    """How to recognise and end one kind of problem.

    Attributes:
        name: The argument of `epochgate explain`, and the name of the page in `docs/runbooks/`.
        title: The problem in a few words, without a full stop.
        symptoms: What clients and operators see.
        cause: Why the problem occurs.
        steps: What to do, in this order.
        variables: The meaning of each shell variable in the commands, by its name without `$`.
        alerts: Names of the alerts that lead to this runbook.
        reasons: Reason codes that lead to this runbook, such as `EG109`.
    """

    name: str
    title: str
    symptoms: str
    cause: str
    steps: tuple[Step, ...]
    variables: Mapping[str, str] = field(default_factory=dict)
    alerts: tuple[str, ...] = ()
    reasons: tuple[str, ...] = ()

    @property
    def commands(self) -> list[str]:
        """The commands of all steps, in their order."""
        return [step.command for step in self.steps if step.command]


def read_runbooks(path: Path) -> tuple[Runbook, ...]:
    """Return the runbooks of a file. Its keys are the attributes of `Runbook` and `Step`."""
    runbooks = []
    for entry in load(path):
        steps = tuple(Step(**step) for step in entry.pop("steps"))
        alerts, reasons = tuple(entry.pop("alerts", ())), tuple(entry.pop("reasons", ()))
        runbooks.append(Runbook(**entry, steps=steps, alerts=alerts, reasons=reasons))
    return tuple(runbooks)
