"""Keep the fleet of the demo running with its console and its controls, until Ctrl-C."""

import contextlib

from sidecar import terminal
from sidecar.deployment.demo.control_process import make_plan, running_controls
from sidecar.deployment.demo.fleet import DemoFleet
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.processes import HOST

LAST_LINE = "Ctrl-C ends it."


def serve_until_interrupted(fleet: DemoFleet, what_to_try: str) -> None:
    """Start console and controls, print the text and their address, and wait for Ctrl-C.

    Raises:
        CliError: one of them did not start, or the first sidecar has ended by itself.
    """
    plan = make_plan(fleet)
    listen = {"public": f"{HOST}:{plan.console_port}"}
    web_console = fleet.add_console({"listen": listen, "demo": {"url": plan.url}})
    with processes.ending(web_console):
        web_console.start()
        with running_controls(fleet, plan) as supervisor:
            web_console.wait_until_listening()
            address = f"{web_console.url}/demo#token={plan.token}"
            with contextlib.suppress(KeyboardInterrupt):
                terminal.print_document(
                    f"{what_to_try}\nOpen the web console on this machine, and cause faults "
                    f"while tokens stream:\n  {address}\n\n{LAST_LINE}\n"
                )
                while True:
                    supervisor.poll()
