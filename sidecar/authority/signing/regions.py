"""Find out whether the peers that failed may be the quorum of a region.

Rules:

* The trust document counts the peers of one region. A command that was given more peers than that
  works on several regions.
* Nothing says which peer belongs to which region. So the peers that failed are treated as if they
  all belonged to the same one.
"""

from collections.abc import Mapping, Sized

from sidecar.core.objects.trust import Quorum
from sidecar.runtime.sync.peer_failures import OK, explain_failures


def has_several(peers: Sized, quorum: Quorum) -> bool:
    """Return whether there are more peers than one region has."""
    return len(peers) > quorum.n


def find_unreached(results: Mapping[str, str], quorum: Quorum, needed: int) -> list[str]:
    """Return the peers that failed, if one of several regions may have too few others.

    Args:
        results: `ok` or an error for each peer of the command.
        quorum: The quorum of the trust document.
        needed: How many peers of each region must have succeeded.
    """
    failed = [peer for peer, result in results.items() if result != OK]
    return failed if has_several(results, quorum) and len(failed) > quorum.n - needed else []


def may_form_region(peers: Sized, quorum: Quorum) -> bool:
    """Return whether a region would have no write quorum without these peers."""
    return len(peers) > quorum.n - quorum.w


def describe_unread(results: Mapping[str, str], quorum: Quorum) -> str | None:
    """Return which peers may form a region that a read has missed and what to do, or None."""
    if not find_unreached(results, quorum, quorum.r):
        return None
    return f"the peers that did not answer may form a region {explain_failures(results)}"
