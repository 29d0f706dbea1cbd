"""Run a deployment as systemd services."""

import shutil
import sys

from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.platforms.plan import Plan, Platform, Role
from sidecar.deployment.platforms.programs import redis_program, redis_requirements
from sidecar.deployment.scaffold import accounts, keys
from sidecar.deployment.scaffold.specs import HOST

_UNIT = """\
[Unit]
Description=Epochgate {name} of the domain {domain}
Wants=network-online.target
# Units stop in the reverse order, so a sidecar keeps its lease while it drains.
After={after}
# Never give up restarting: without this process, requests may be denied.
StartLimitIntervalSec=0

[Service]
User=epochgate-{kind}
ExecStart={command}
Restart=always
RestartSec=1
StateDirectory=epochgate/{domain}/{name}
StateDirectoryMode=0700
# A sidecar drains its requests, and ends its workers itself.
KillMode=mixed
# If the kernel kills one worker or child for lack of memory, the other processes go on.
OOMPolicy=continue
TimeoutStopSec=45
LimitNOFILE=65536
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=read-only
PrivateDevices=yes

[Install]
WantedBy=multi-user.target
"""

_KINDS = ("peer", "authority", "sidecar")  # each needs those before it
_STEPS = (
    "Enable systemd-time-wait-sync.service or that of your NTP program, such as "
    "chrony-wait.service, so that the units start with a correct clock.",
    "Add the unit of your service to After= in the unit of its sidecar, so that the service stops "
    "after the sidecar has drained.",
)

_INSTALL = """\
#!/bin/sh
# Install and start the named parts on this machine: sudo sh systemd/install.sh NAME...
# Each part gets a copy of only the files that it needs. Run the script again after you have changed
# a key or the trust document. After you have changed a configuration, also restart the unit.
set -eu
cd "$(dirname "$0")/.."

for name in "$@"; do
  case $name in
{cases}
    *) echo "install.sh: $name is none of: {names}" >&2; exit 64 ;;
  esac
  user=epochgate-${{name%%-*}}
  unit=epochgate-{domain}-$name.service
  id "$user" >/dev/null 2>&1 || useradd --system --no-create-home --shell /usr/sbin/nologin "$user"
  program=$(sed -n 's/^ExecStart="\\([^"]*\\)".*/\\1/p' "systemd/$unit")
  if ! runuser -u "$user" -- "$program" --version >/dev/null; then
    echo "install.sh: the user $user cannot run $program; install it outside of home folders," \\
      "for example in /opt, and change ExecStart in systemd/$unit" >&2
    exit 77
  fi
  for file in $(find $files -type f); do
    install -D -m 600 -o "$user" "$file" "/etc/epochgate/{domain}/$name/$file"
  done
  install -D -m 644 "systemd/$unit" "/etc/systemd/system/$unit"
  systemctl daemon-reload
  systemctl enable --now "$unit"
done
"""


def platform(plan: Plan) -> Platform:
    """Return one unit for each process, and a script that installs units with their files."""
    files: dict[str, str] = {}
    needs: dict[str, tuple[str, ...]] = {}
    server = shutil.which(redis_program("server")) or "/usr/bin/redis-server"
    for number, port in enumerate(plan.new_peer_ports, start=1):
        name = f"peer-{number}"
        options = f"--bind {HOST} --port {port} --dir {_folder('/var/lib', plan, name)}"
        etc = _folder("/etc", plan, name)
        arguments = f"{etc}/peers/redis.conf {options} --aclfile {etc}/{accounts.ACL_FILE}"
        files |= _unit(plan, name, server, arguments)
        needs[name] = ("peers/redis.conf", accounts.ACL_FILE)
    here = [*needs, *(role.name for role in plan.first_machine)]
    for role in (*plan.authorities, *plan.sidecars):
        config = f"{_folder('/etc', plan, role.name)}/{role.file}"
        files |= _unit(
            plan, role.name, sys.executable, f"-m sidecar run {role.kind} --config {config}"
        )
        files[role.file] = _configuration(plan, role)
        needs[role.name] = (role.file, keys.TRUST_FILE, *role.secrets)
    cases = "\n".join(f'    {name}) files="{" ".join(paths)}" ;;' for name, paths in needs.items())
    files["systemd/install.sh"] = _INSTALL.format(
        cases=cases, names=" ".join(needs), domain=plan.domain
    )
    start = [
        "# Install and start the units. In production, run each part on a machine of its own.",
        f"sudo sh systemd/install.sh {' '.join(here)}",
    ]
    # A pattern would also match the units of a domain whose name begins with this one.
    stop = f"sudo systemctl stop {' '.join(_unit_name(plan, name) for name in reversed(here))}"
    described = {"systemd/": "one unit for each process, and a script that installs them"}
    return Platform(
        start,
        stop,
        files,
        described,
        steps=list(_STEPS),
        requirements=[] if plan.peers else redis_requirements("server"),
    )


def _folder(root: str, plan: Plan, name: str) -> str:
    return f"{root}/epochgate/{plan.domain}/{name}"


def _unit_name(plan: Plan, name: str) -> str:
    return f"epochgate-{plan.domain}-{name}.service"


def _earlier_units(plan: Plan, kind: str) -> list[str]:
    """Return the units that a kind of process needs. systemd ignores those on other machines."""
    peers = [f"peer-{number + 1}" for number in range(len(plan.new_peer_ports))]
    names = {"peer": peers, "authority": [role.name for role in plan.authorities]}
    needed = _KINDS[: _KINDS.index(kind)]
    return [_unit_name(plan, name) for earlier in needed for name in names[earlier]]


def _unit(plan: Plan, name: str, program: str, arguments: str) -> dict[str, str]:
    quoted = program.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%")
    kind = name.partition("-")[0]
    text = _UNIT.format(
        name=name,
        kind=kind,
        after=" ".join(["network-online.target", "time-sync.target", *_earlier_units(plan, kind)]),
        domain=plan.domain,
        command=f'"{quoted}" {arguments}',
    )
    return {f"systemd/{_unit_name(plan, name)}": text}


def _configuration(plan: Plan, role: Role) -> str:
    state = {"state": {"dir": _folder("/var/lib", plan, role.name)}}
    return role.manifest(plan.domain, configuration.merge(role.spec, state))
