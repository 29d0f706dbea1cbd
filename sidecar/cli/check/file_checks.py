"""Checks of the configurations, keys and state folders on this machine, and of what expires."""

import os
from collections.abc import Iterator, Mapping
from typing import Any

from sidecar.audit.read import journal_set
from sidecar.audit.write import disk_usage, early_prune, other_key
from sidecar.audit.write.disk_usage import DiskUsage, Level
from sidecar.cli.check.deployment import Deployment
from sidecar.cli.output import audit_space
from sidecar.core import expiry as expiries
from sidecar.core.objects.trust import Role
from sidecar.deployment.finding import Finding
from sidecar.gate.recording import audit_log
from sidecar.runtime.config import check
from sidecar.runtime.config.sections import Audit, SidecarConfig
from sidecar.runtime.host import signer
from sidecar.runtime.host.signer import KeyFileError
from sidecar.runtime.telemetry import certificates
from sidecar.runtime.telemetry.diagnosis.problems import is_about_fleet

_MIB = 1024 * 1024
AUTHORITY_FREE_BYTES = 128 * _MIB


def configuration(deployment: Deployment) -> Iterator[Finding]:
    """The configurations fit the trust document in force, so the processes can restart."""
    fleet, pinned = deployment.fleet, deployment.files.target.trust
    slowest_ms = max((one.body.interval_ms for one in fleet.authorities.values()), default=None)
    if pinned.version < fleet.trust.version:
        yield Finding(
            "warning",
            f"this machine has trust document {pinned.version}, the peers {fleet.trust.version}",
            "Replace the file in `trust.file`, so that new processes never accept revoked keys.",
        )
    for config in deployment.files.configs:
        is_sidecar = isinstance(config, SidecarConfig)
        name = f"the configuration of the {'sidecar' if is_sidecar else 'authority'}"
        problems = check.against_trust(config, fleet.trust, slowest_ms if is_sidecar else None)
        for problem in problems:
            yield Finding("failed", f"{name}: {problem}", "Correct it before the next restart.")
        if not problems:
            yield Finding("ok", f"{name} fits trust document {fleet.trust.version}")
    for text in (deployment.local_state or {}).get("problems", ()):
        if not is_about_fleet(str(text)):  # the checks of authorities and clocks report those
            advice = "Correct `trust.file` or `state.dir` of the sidecar."
            if str(text).startswith(("spec.tls", "spec.upstreamTls")):
                advice = "Correct the file. The sidecar reads it again without a restart."
            yield Finding("warning", str(text), advice)
    if not deployment.files.configs:
        yield Finding("skipped", "no configuration is given", "Use --config instead of --peer.")


def keys(deployment: Deployment) -> Iterator[Finding]:
    """Each role has enough valid keys, and the authority's key files have their roles."""
    trust, authority = deployment.fleet.trust, deployment.files.authority
    problems = []
    for role in (Role.ROOT, Role.EPOCH, Role.BEAT, Role.HALT, Role.RESUME):
        count, needed = (
            len(trust.usable_keys(role, deployment.now)),
            trust.role_keys(role).threshold,
        )
        if count < needed:
            problems.append(
                Finding(
                    "failed",
                    f"{count} {role.value} keys are valid, but {needed} must sign",
                    f"Add keys with `epochgate trust rotate --role {role.value}`.",
                )
            )
    files = (
        {}
        if authority is None
        else {
            Role.BEAT: authority.beat_key_file,
            Role.LOG: authority.log_key_file,
            Role.WITNESS: authority.witness_key_file,
        }
    )
    for role, file in files.items():
        if file is None or not os.access(file, os.R_OK):
            continue  # operators have the configuration of an authority, but not its keys
        advice = f"Put a {role.value} key of the trust document into this file, with mode 0600."
        try:
            if signer.load(file).key_id not in trust.usable_keys(role, deployment.now):
                problems.append(Finding("failed", f"{file} is no valid {role.value} key", advice))
        except KeyFileError as error:
            problems.append(Finding("failed", str(error), advice))
    yield from problems or [Finding("ok", "each role has enough valid keys")]


def expiry(deployment: Deployment) -> Iterator[Finding]:
    """No epoch, trust document, key or certificate has expired or will soon."""
    fleet, now = deployment.fleet, deployment.now
    entries = expiries.of_domain(fleet.trust, deployment.epoch, now, fleet.authorities)
    for config in deployment.files.configs:
        entries += [entry for entry in certificates.of_config(config) if entry not in entries]
    entries = expiries.earliest_first(entries)
    due = [entry for entry in entries if entry.status(now) != "ok"]
    for entry in due:
        has_failed = entry.status(now) == "expired" and entry.required
        yield Finding("failed" if has_failed else "warning", entry.summary(now), entry.advice)
    if not due:
        yield Finding("ok", f"{entries[0].summary(now)}, and nothing expires earlier")


def disk(deployment: Deployment) -> Iterator[Finding]:
    """The sidecar can continue its audit log, and sidecar and authority have room."""
    sidecar, authority = deployment.files.sidecar, deployment.files.authority
    findings = []
    if sidecar is not None and os.access(sidecar.audit.dir, os.R_OK | os.X_OK):
        findings += [*_log_of_other_key(sidecar), _audit_log(sidecar.audit)]
    if sidecar is not None and all(finding.result != "failed" for finding in findings):
        reported = _reported_space(deployment.local_state or {}, sidecar.audit)
        findings += [one for one in reported if one.result not in {f.result for f in findings}]
    if sidecar is not None and all(finding.result != "failed" for finding in findings):
        findings += _forecast(deployment.local_state or {}, sidecar.audit, has_log=bool(findings))
    if authority is not None and os.access(authority.state_dir, os.R_OK | os.X_OK):
        free = disk_usage.measure(authority.state_dir).free_bytes
        text = f"the disk of the authority has {free // _MIB:,} MiB free"
        advice = f"Make room on the disk with {authority.state_dir}."
        is_low = free < AUTHORITY_FREE_BYTES
        findings.append(Finding("warning", text, advice) if is_low else Finding("ok", text))
    advice = "Run the command on the machine of a sidecar or an authority, as its user."
    yield from findings or [Finding("skipped", "no state folder can be read here", advice)]


def _audit_log(audit: Audit) -> Finding:
    # Each worker has a log of its own in a subfolder, and the budget applies to each log.
    usages = map(disk_usage.measure, journal_set.find(audit.dir))
    usage: DiskUsage = max(usages, key=lambda one: one.used_bytes)
    budget = audit.disk_budget_bytes
    level = disk_usage.level_of(usage, budget, audit.segment_bytes, lacks_segment_space=False)
    used = f"{usage.used_bytes / _MIB:,.1f}" + (f" of {budget / _MIB:,.1f}" if budget else "")
    text = f"the audit log uses {used} MiB, and its disk has {usage.free_bytes // _MIB:,} MiB free"
    if level is Level.ENOUGH:
        return Finding("ok", text)
    is_full = level is Level.FULL or not usage.free_bytes
    return Finding("failed" if is_full else "warning", text, early_prune.advice(audit, usage))


def _reported_space(state: Mapping[str, Any], audit: Audit) -> Iterator[Finding]:
    """Yield what the running sidecar says about its space, if space is short."""
    figures = state.get("audit") or {}
    if figures.get("full_logs"):
        text = "the sidecar denies requests, because its audit log has no space"
        yield Finding("failed", text, early_prune.advice(audit))
    elif figures.get("low_space_logs"):
        yield Finding("warning", "the audit log will soon have no space", early_prune.advice(audit))


def _forecast(state: Mapping[str, Any], audit: Audit, *, has_log: bool) -> Iterator[Finding]:
    """Yield when the running sidecar expects its audit log to have used up its space."""
    forecast = audit_space.read_forecast(state.get("audit") or {})
    if forecast is None:
        if has_log:
            text = "no running sidecar says when its audit log will have used up its space"
            yield Finding("skipped", text, "Start the sidecar, or upgrade it.")
    elif forecast.closes_soon:
        is_disk = state["audit"]["disk_limited_logs"] > 0
        usage = None if is_disk else DiskUsage(0, audit.disk_budget_bytes)
        yield Finding("warning", forecast.text, early_prune.advice(audit, usage))
    else:
        yield Finding("ok", forecast.text)


def _log_of_other_key(sidecar: SidecarConfig) -> Iterator[Finding]:
    """Yield a failure if the sidecar cannot continue the log, because its state folder is new."""
    path = sidecar.state_dir / audit_log.INSTANCE_KEY
    try:
        public = signer.load(path).public if path.exists() else None
    except (OSError, KeyFileError):
        return  # this user cannot read the key
    folders = journal_set.find(sidecar.audit.dir)
    if problem := next(filter(None, (other_key.find_problem(f, public) for f in folders)), None):
        text, _, advice = problem.partition(". ")
        yield Finding("failed", text, f"{advice}.")
