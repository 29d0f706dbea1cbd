"""Policies in observe mode, and a domain whose second epoch has one."""

from types import SimpleNamespace

from sidecar.core import canonical
from sidecar.core.rules import policy
from tests.audit_report.builders import Authority, Pod
from tests.support import builders

BODY = canonical.parse(builders.POLICY, policy.MAX_BYTES)
OBSERVING = canonical.encode({**BODY, "mode": "observe"})
OBSERVED_GET = {"method": "GET", "reason": "EG204", "rule": None}


def rolled_out(percent):
    """Return a policy that observes on this share of the pods, and enforces on the others."""
    rollout = {"percent": percent, "otherwise": BODY}
    return canonical.encode({**BODY, "mode": "observe", "rollout": rollout})


def make_domain(folder):
    """Write three epochs, 100 ms apart, and one pod that permits a POST and gets a GET in each.

    The policy of the second epoch observes, and so does the third epoch itself.
    """
    authority, pod = Authority(folder / "state"), Pod(folder / "logs")
    epochs, ids = [], []
    settings = ({}, {"policy_blob": OBSERVING, "reason": "trial"}, {"enforcement": "observe"})
    for at, changes in zip((100, 200, 300), settings, strict=True):
        epochs.append(epoch := authority.issue_epoch(at=at, **changes))
        pod.adopt(epoch, at=at + 5)
        pod.permit(epoch, at=at + 10)
        if changes:
            ids.append(pod.permit(epoch, at=at + 20, **OBSERVED_GET))
        else:
            ids.append(pod.deny(epoch, at=at + 20, method="GET", rule=None, route=None))
    authority.write([pod])
    pod.write()
    return SimpleNamespace(authority=authority, pod=pod, epochs=epochs, get_ids=ids)
