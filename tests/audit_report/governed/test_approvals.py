"""Requests that were served with model files which no epoch had approved."""

import pytest

from sidecar.audit_report.page import decisions, parts
from sidecar.audit_report.page.markup import document
from sidecar.core.objects.epoch import NO_DEMANDS
from tests.audit_report.builders import Authority, Pod
from tests.audit_report.changes.test_collector import NOWHERE, measure
from tests.audit_report.changes.test_weakening import (
    REQUIRES_A,
    REQUIRES_B,
    A,
    B,
    sections_of,
)


@pytest.mark.parametrize(
    ("runtimes", "digests", "unapproved", "cannot_tell"),
    [
        ([NO_DEMANDS], [A], 0, 0),
        ([NO_DEMANDS], [None, A], 0, 0),
        ([NO_DEMANDS], [A, B], 1, 0),
        ([REQUIRES_A, NO_DEMANDS], [A], 0, 0),
        ([REQUIRES_A, NO_DEMANDS], [B], 1, 0),
        ([REQUIRES_A, NO_DEMANDS], [A, None, B, A], 1, 1),
        ([REQUIRES_A, REQUIRES_B], [None, B], 0, 0),
    ],
)
def test_requests_with_files_that_no_epoch_approved_are_counted(
    tmp_path, runtimes, digests, unapproved, cannot_tell
):
    authority, pod = Authority(tmp_path / "authority"), Pod(NOWHERE)
    *_, last = (authority.issue_epoch(at=at, runtime=one) for at, one in enumerate(runtimes))
    for at, digest in enumerate(digests, 10):
        measure(pod, at, w=digest)
        pod.permit(last, at=at)
        pod.deny(last, at=at)
    of_epochs, found, _ = sections_of(authority, pod)
    assert (found.model_files.unapproved, found.model_files.cannot_tell) == (
        unapproved,
        cannot_tell,
    )
    page = document([], decisions.render(found, of_epochs.replay, parts.LogNumbers([])))
    assert ("1 request was served with model files that no" in page) == bool(unapproved)


@pytest.mark.parametrize("has_worker", [False, True])
@pytest.mark.parametrize(("then", "doubtful"), [(B, 2), (A, 0)], ids=["other", "same"])
def test_permits_just_before_a_swap_was_noticed_are_doubtful(tmp_path, has_worker, then, doubtful):
    authority, main = Authority(tmp_path / "authority"), Pod(NOWHERE, part="follower")
    workers = [Pod(NOWHERE, part="worker-0")] * has_worker
    epoch = authority.issue_epoch(at=1, runtime=REQUIRES_A)
    measure(main, 10, w=A)
    for at in (1000, 18_000, 19_900):
        [main, *workers][-1].permit(epoch, at=at)
    measure(main, 20_000, w=None)  # while the files are read again
    measure(main, 21_000, w=then)
    assert sections_of(authority, main, *workers)[1].model_files.before_noticed == doubtful
