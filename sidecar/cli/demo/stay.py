"""`epochgate demo --stay`: run a fleet on which policy changes can be tried, until interrupted.

The walk-through in docs/rollouts.md runs against it: two or more sidecars in front of one upstream,
a policy with its test cases, and the keys to sign with.
"""

import contextlib
import shlex
import time
from pathlib import Path

from sidecar.cli.demo.fleet import DemoFleet
from sidecar.cli.http_client import curl_command
from sidecar.cli.local_fleet.configuration import Timing
from sidecar.cli.local_fleet.fleet import running
from sidecar.cli.local_fleet.processes import Process
from sidecar.cli.output import console

ENV = "demo.env"
WATCH_S = 0.2
# Longer than in the demo, whose leases have to expire: here, a busy machine must not cause denials.
TIMING = Timing(ttl=4000, skew=250, interval=200, publish=100, poll=100, timeout=200)
CASES = """\
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: demo}
spec:
  policies: [policy.yaml]
  routes: routes.yaml
  defaults: {request: {method: POST, path: /v1/chat/completions}, lease: live}
  cases:
    - {name: chat, expect: {decision: permit, rule: chat}}
    - {name: list of models, given: {request: {method: GET, path: /v1/models}}, expect: {decision:
    permit, rule: models}}
    - {name: nothing without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: no files, given: {request: {path: /v1/files}}, expect: {decision: deny, reason: EG204}}
"""


def stay(folder: Path, count: int) -> None:
    """Run a fleet with `count` sidecars until interrupted, and print what to try."""
    fleet = DemoFleet(folder, TIMING, count)
    with running(fleet):
        console.print_text(f"starting 3 peers, an authority, an upstream and {count} sidecars ...")
        prepare(fleet)
        fleet.start()
        fleet.wait_for_beat()
        # One after the other: started together, they would take longer than a lease on a busy
        # machine.
        for sidecar in fleet.sidecars:
            sidecar.start()
            sidecar.wait_for("its gate opens", lambda sidecar=sidecar: _is_open(sidecar))  # type: ignore[misc]
        console.print_document(what_to_try(fleet))
        watch(fleet)


def watch(fleet: DemoFleet) -> None:
    """Wait for Ctrl-C, and report each process that ends; people end some to see what happens.

    Raises:
        CliError: the sidecar whose address was printed has ended.
    """
    alive = list(fleet.processes)
    with contextlib.suppress(KeyboardInterrupt):
        while True:
            time.sleep(WATCH_S)  # macOS has no call that waits for any child without reaping it
            for process in [process for process in alive if process.has_ended]:
                alive.remove(process)
                status = process.end() or 0
                how = f"signal {-status}" if status < 0 else f"exit status {status}"
                ended = f"{process.name} has ended ({how})"
                if process is fleet.sidecar:
                    raise console.CliError(f"{ended}, so the demo ends too; log: {process.log}")
                console.print_text(f"warning: {ended}; log: {process.log}", err=True)


def prepare(fleet: DemoFleet) -> None:
    """Write the configuration, the policy with its test cases, and a file with the URLs."""
    fleet.prepare()
    (fleet.folder / "cases.yaml").write_text(CASES)
    (fleet.folder / "policy-2.yaml").unlink()  # only the demo issues a second policy
    urls = f"GATE={fleet.sidecar.url}\nSTATUS={fleet.sidecar.status_url}\n"
    (fleet.folder / ENV).write_text(urls)


def what_to_try(fleet: DemoFleet) -> str:
    """Return the commands that change a policy and roll it out."""
    keys = " ".join(f"--key trust/keys/epoch-{number}.key" for number in (1, 2))
    return f"""
Running. Change a rule and roll it out, in another terminal:
  cd {shlex.quote(str(fleet.folder))} && . ./{ENV}
  {curl_command()} -s $GATE/v1/models
  epochgate status --fleet --config authority.yaml
  "${{EDITOR:-vi}}" policy.yaml cases.yaml
  epochgate policy test cases.yaml
  epochgate policy publish policy.yaml --config authority.yaml
  epochgate epoch issue --policy policy.yaml --keep --watch --config authority.yaml {keys}
  epochgate epoch rollback --watch --config authority.yaml {keys}
The walk-through with every step and what it prints: epochgate examples docs/rollouts.md

Ctrl-C ends it.
"""


def _is_open(sidecar: Process) -> bool:
    facts = list(sidecar.facts())
    states = [fact["to"] for fact in facts if fact.get("event") == "gate_state"]
    return states[-1:] == ["running"] and any(fact.get("event") == "listening" for fact in facts)
