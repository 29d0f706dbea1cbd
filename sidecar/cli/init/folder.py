"""Write the folder of a new deployment, and describe its files and the next commands."""

import shlex

from sidecar.cli.context import folder as context_folder
from sidecar.cli.context.folder import Settings
from sidecar.cli.init import models
from sidecar.deployment.http_client import local_url
from sidecar.deployment.platforms.plan import Plan, Platform
from sidecar.deployment.platforms.programs import redis_program, redis_requirements
from sidecar.deployment.scaffold import accounts, keys, managed_peers, policies
from sidecar.deployment.scaffold.policies import CASES_FILE, POLICY_FILE, READY_MADE, ROUTES_FILE
from sidecar.runtime.config import units

_IGNORED = (keys.FOLDER, accounts.FOLDER, "state", "logs")


def write(plan: Plan, platform: Platform) -> None:
    """Write all files into an existing, empty folder."""
    root = plan.folder
    (root / ".gitignore").write_text("".join(f"/{name}/\n" for name in _IGNORED))
    keys.create(root, plan.domain, len(plan.peer_urls))
    accounts.create_passwords(root)
    accounts.create_service_passwords(root, plan.domain, plan.services)
    accounts.create_digest_key(root)
    roles = [*plan.authorities, *plan.sidecars] if platform.runs_here else plan.authorities[:1]
    if platform.runs_here:
        roles.append(plan.console(has_logs=set(plan.state_folders) <= set(platform.folders)))
    copies = policies.files(plan.policy, plan.upstream)
    files = {
        **{role.file: role.manifest(plan.domain, role.spec) for role in roles},
        **copies,
        ROUTES_FILE: models.in_routes(plan, copies[ROUTES_FILE]),
        "peers/redis.conf": accounts.server_configuration(),
        accounts.ACL_FILE: accounts.acl_file(accounts.acl_rules(root, plan.domain)),
        accounts.SCRIPT_FILE: accounts.script(root, plan.domain),
        **(
            {managed_peers.FILE: managed_peers.text(plan.domain, plan.services)}
            if plan.peers
            else {}
        ),
        "README.md": _readme(plan, platform),
        **platform.files,
    }
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    for name in platform.folders:
        (root / name).mkdir(mode=0o700, parents=True)
    sidecar = "../sidecar.yaml" if platform.runs_here else None
    settings = Settings("../authority.yaml", sidecar, f"../{keys.FOLDER}")
    context_folder.create(root / context_folder.NAME, settings)


def describe_files(plan: Plan, platform: Platform) -> list[str]:
    """Return one line for each group of files."""
    rows = {
        keys.TRUST_FILE: "the public keys; every authority and sidecar needs this file",
        "keys/offline/holder-*/": "root, epoch and resume keys for three people; two must sign",
        "keys/on-call/": "halt keys; one of them is enough to stop the fleet",
        "keys/authority-*/": "the keys of each of the two authorities",
        "authority*.yaml": "the configuration for authorities and for your commands",
        "sidecar*.yaml": f"the configuration of the sidecar for: {', '.join(plan.services)}",
        "console.yaml": "the configuration of the web console, for `epochgate run console`",
        POLICY_FILE: f"the requests that are permitted for {READY_MADE[plan.policy].service}",
        ROUTES_FILE: f"the address of the service, {plan.upstream}",
        CASES_FILE: "tests of the policy and the routes",
        "passwords/, peers/": "passwords, accounts and a configuration for the Redis peers",
        accounts.DIGEST_KEY_FILE: "the key with which all sidecars hash the names of callers",
        **platform.described,
    }
    if not platform.runs_here:
        del rows["console.yaml"]
    if platform.is_injected:
        del rows["sidecar*.yaml"], rows["authority*.yaml"]
        rows["authority.yaml"] = "the addresses of the peers, for your commands"
    width = max(map(len, rows))
    return [f"{name:<{width}}  {text}" for name, text in rows.items()]


def requirements(plan: Plan, platform: Platform) -> list[str]:
    """Return what the user has to do before the commands, one sentence in each line."""
    lines = [f"Start your service on {plan.upstream}."] if platform.runs_here else []
    if _administered_peers(plan):
        lines += redis_requirements("cli")
        lines += [
            "If your peers require a password, put it into the variable REDISCLI_AUTH.",
            "A managed service refuses the command that creates the accounts. Create those in "
            f"{managed_peers.FILE} with its own tools instead.",
        ]
    hosts = dict.fromkeys(units.peer_url(url).host for url in plan.peers)
    managed = [f"{host} is at {text}." for host in hosts if (text := managed_peers.advice(host))]
    if managed:
        lines += [
            *managed,
            f"These are the accounts, which {managed_peers.FILE} also has:",
            "",
            *(f"    {line}" for line in managed_peers.account_lines(plan.domain, plan.services)),
            "",
        ]
    if plan.peers:
        lines.append("On peers without these accounts, one stolen pod can close all gates.")
    return [*lines, *platform.requirements]


def _administered_peers(plan: Plan) -> list[units.PeerUrl]:
    """Return the user's own peers, without those that are known to refuse `ACL SETUSER`."""
    return [url for url in map(units.peer_url, plan.peers) if not managed_peers.advice(url.host)]


def next_commands(plan: Plan, platform: Platform) -> list[str]:
    """Return the lines of shell that lead from the new folder to a permitted request."""
    administered = _administered_peers(plan)
    lines = ["# Create the accounts on your peers."] if administered else []
    for url in administered:
        client = [redis_program("cli"), "-h", url.host, "-p", str(url.port), *["--tls"] * url.tls]
        lines.append(f"{shlex.join(client)} < {accounts.SCRIPT_FILE}")
    if platform.is_injected:
        return [*lines, *platform.start, "# Check everything.", "epochgate check --wait 2m"]
    return [
        *lines,
        *platform.start,
        "# Test the policy, and sign the first epoch.",
        f"epochgate policy test {CASES_FILE}",
        *([] if plan.peers else ["epochgate check --only quorum --wait 30s"]),
        f"epochgate epoch issue --policy {POLICY_FILE} --routes {ROUTES_FILE}",
        "# Check everything, and send a request.",
        *platform.connect,
        "epochgate check --wait 30s",
        READY_MADE[plan.policy].request(local_url(plan.listen)),
    ]


def remaining_steps(plan: Plan, platform: Platform) -> list[str]:
    """Return what is left to do before production, one sentence in each line."""
    steps = [
        "Each epoch and each clear needs two holders, who can sign a draft on their own machines.",
        "Decide how you will sign them: epochgate examples docs/operate/signing.md",
        "Only then hand over each folder in keys/offline and delete your copy.",
        "Set up alerts, because the epoch and the trust document expire in 365 days.",
        *models.remaining_steps(plan),
        *platform.steps,
    ]
    if _administered_peers(plan):
        steps.append(
            "Run CONFIG REWRITE or ACL SAVE on each peer, or a restart deletes the accounts."
        )
    if platform.runs_here:
        steps += [
            f"Run the sidecar with {role.file} on the machine of {role.spec['service']}."
            for role in plan.sidecars[1:]
        ]
    if not platform.is_injected:
        steps.append(
            "Add an audit sink to sidecar.yaml: sidecars delete records after `retention`."
        )
    elif not plan.peers:
        steps.append(
            "Use peers outside the cluster (--peer); the peers of the chart are for a trial."
        )
    copy = "the log store" if platform.is_injected else "a sink"
    effect = "loses its oldest records" if plan.when_full == "prune" else "closes the gate"
    steps.append(
        f"Watch `epochgate status`: a full audit log {effect}, unless {copy} has a copy "
        f"(audit.whenFull: {plan.when_full})."
    )
    return steps


def _readme(plan: Plan, platform: Platform) -> str:
    lines = [
        f"# Epochgate for the domain {plan.domain}",
        "",
        "```",
        *describe_files(plan, platform),
        "```",
        "",
        "Git ignores the keys and passwords, so back them up in another way. Commands also work "
        "in a clone, unless they need a key or a password that you have not restored there. "
        "`epochgate epoch plan` shows how the fleet differs from the files; see "
        "`epochgate examples docs/operate/git.md`.",
        "",
        "## Start",
        "",
        *requirements(plan, platform),
        "Then run these commands in this folder:",
        "",
        "```sh",
        *next_commands(plan, platform),
        "```",
        "",
        "## Stop",
        "",
        "In the same terminal:",
        "",
        "```sh",
        platform.stop,
        "```",
        "",
        "## Before production",
        "",
        *(f"- {step}" for step in remaining_steps(plan, platform)),
    ]
    return "\n".join(lines) + "\n"
