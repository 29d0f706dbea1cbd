"""Describe a silent authority and a wrong clock in words, for logs, `/v1/state` and commands."""

from sidecar.core.lease.authority_watch import Authority, AuthorityState, AuthorityWatch

CLOCK_ADVICE = "synchronise the clocks with NTP; see: epochgate explain wrong-clock"
SILENCE_ADVICE = "start it or read its log; see: epochgate explain silent-authority"


def describe_offset(ahead_ms: int) -> str:
    """Return a text such as `3.0 s ahead of`."""
    return f"{abs(ahead_ms) / 1000:.1f} s {'ahead of' if ahead_ms > 0 else 'behind'}"


def describe_silence(authority: Authority, watch: AuthorityWatch) -> str | None:
    """Return the problem if an authority is silent, or None."""
    if authority.state is not AuthorityState.SILENT or watch.latest is None:
        return None
    up = sum(one.state is AuthorityState.UP for one in watch.authorities)
    return (
        f"authority {authority.name} is silent: the peers answer, but get no new beats from it "
        f"(authorities that sign: {up}, needed: {watch.latest.threshold}); {SILENCE_ADVICE}"
    )


def describe_clock(authority: Authority, watch: AuthorityWatch) -> str | None:
    """Return the problem if the clocks of this machine and an authority differ, or None."""
    if not authority.is_clock_wrong or authority.ahead_ms is None:
        return None
    if is_own_clock_wrong(watch):
        offset = describe_offset(authority.ahead_ms)
        text = f"the clock of this machine is {offset} that of authority {authority.name}"
    else:  # this machine agrees with another authority
        offset = describe_offset(-authority.ahead_ms)
        text = f"the clock of authority {authority.name} is {offset} that of this machine"
    return f"{text}, but the limit is {watch.offset_limit_ms} ms; {CLOCK_ADVICE}"


def is_own_clock_wrong(watch: AuthorityWatch) -> bool:
    """Return whether the clock of this machine differs from those of all authorities that sign."""
    closest = watch.closest
    return closest is not None and closest.is_clock_wrong


def list_problems(watch: AuthorityWatch) -> list[str]:
    """Return all silent authorities and wrong clocks, each with what to do."""
    found = (
        describe(authority, watch)
        for authority in watch.authorities
        for describe in (describe_silence, describe_clock)
    )
    return [problem for problem in found if problem is not None]


def is_about_fleet(problem: str) -> bool:
    """Return whether an entry of `problems` in /v1/state comes from `list_problems`."""
    return problem.endswith((CLOCK_ADVICE, SILENCE_ADVICE))
