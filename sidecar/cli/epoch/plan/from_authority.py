"""Read the newest epoch without any secret: from the status port of an authority, and from Git.

* The status port serves the signed trust documents and epochs. They are verified with the trust
  document of the clone.
* It serves no policies or routes, which can be confidential. The clone has them, if the epoch was
  made from its files.
* No signature shows that an epoch is the newest one. So the authority must have signed a beat a
  moment ago, and report no doubts. Publishing a draft checks it again, on the peers.
"""

import http.client
import tempfile
import urllib.error
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

import msgspec

from sidecar import terminal
from sidecar.authority.evidence import download, trust_chain
from sidecar.authority.evidence.folder import GovernanceFolder, payload_digest
from sidecar.authority.signing import object_signer
from sidecar.authority.signing.newest_epoch import NewestEpoch
from sidecar.cli.epoch.plan import git_history
from sidecar.cli.epoch.plan.wanted_files import WantedFiles
from sidecar.cli.options import port_forward
from sidecar.core.issuer.events import Condition
from sidecar.core.objects import epoch
from sidecar.core.objects.epoch import Epoch, Predicate
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.deployment.http_client import check_url, open_url
from sidecar.runtime.host import clock
from sidecar.terminal import CliError

TIMEOUT_S = 30
STATE_MAX_BYTES = 64 * 1024 * 1024
BEAT_AGE_MAX_MS = 60_000  # also covers the difference of the clocks
DOUBTS = (
    Condition.NO_EPOCH,
    Condition.EPOCH_DENIED,
    Condition.EPOCH_PENDING,
    Condition.EPOCH_CONFLICT,
    Condition.TOO_FEW_PEERS,
    Condition.UNCOMMITTED,
    Condition.TRUST_CONFLICT,
)
USE_PEERS = "read the peers instead: put the read-only password into passwords/viewer"


class _Instance(msgspec.Struct):
    service: str


class _Fleet(msgspec.Struct):
    instances: list[_Instance]


class _Beat(msgspec.Struct):
    issued_at: int


class _State(msgspec.Struct):
    beat: _Beat
    conditions: dict[str, str]
    epoch: int | None
    trust: int
    fleet: _Fleet


def read(
    url: str, pinned: Trust, folder: Path, files: WantedFiles
) -> tuple[NewestEpoch, Collection[str]]:
    """Return the newest epoch with its files, and the services whose sidecars report.

    Raises:
        CliError: one of them cannot be read, or does not verify.
    """
    state, unverified = _fetch(url)
    chain, rivals = trust_chain.follow(pinned, unverified)
    trust, now = chain[-1], clock.now().wall
    newest = _find_newest(unverified, trust)
    is_known = trust.sha256 in map(payload_digest, unverified) and trust.version >= state.trust
    if rivals or not is_known or len(newest) != 1 or newest[0].seq < (state.epoch or 0):
        raise CliError(
            f"{url}: the trust document of {pinned.domain} does not verify what this authority "
            f"has; name an authority of this fleet with --url, or {USE_PEERS}",
            terminal.VERIFICATION_FAILED,
        )
    predicate = newest[0].predicate
    found = git_history.find_files(folder, files, predicate)
    if found is None or predicate.profile != epoch.BASELINE:
        raise CliError(_explain_unknown(predicate, folder), terminal.UNVERIFIABLE)
    before = NewestEpoch((), trust, newest[0], found[:2], None, now, found[2])
    return before, {one.service for one in state.fleet.instances}


def _explain_unknown(predicate: Predicate, folder: Path) -> str:
    """Return why the files of an epoch are not at hand. An authority serves no entries."""
    cause = f"a policy or routes that no commit of {folder} has"
    if predicate.profile != epoch.BASELINE:
        cause = "a profile, which no file in Git describes"
    elif predicate.services is not msgspec.UNSET:
        cause = (
            "a service with required digests, such as those of model files, or with a profile, "
            f"which no file in Git describes, or it has {cause}"
        )
    text = f"the differences are unknown; {USE_PEERS}. Epoch {predicate.seq} has {cause}."
    if git_history.is_shallow(folder):
        text += " This clone is shallow, so `git fetch --unshallow` may be enough."
    return text


def _find_newest(unverified: Iterable[bytes], trust: Trust) -> list[Epoch]:
    """Return the valid epochs with the highest number."""
    epochs: dict[str, Epoch] = {}
    for raw in unverified:
        with suppress(ProtocolError):
            opened = object_signer.open_epoch(raw, trust, clock.now().wall)
            epochs[opened.sha256] = opened
    highest = max((one.seq for one in epochs.values()), default=0)
    return [one for one in epochs.values() if one.seq == highest]


def _find_doubt(state: _State) -> str | None:
    """Return why the peers may have a later epoch than the authority, or None."""
    if found := [one.value for one in DOUBTS if one.value in state.conditions]:
        return f"the authority reports {', '.join(found)}, so it may not know the newest epoch"
    is_silent = clock.now().wall - state.beat.issued_at > BEAT_AGE_MAX_MS
    if is_silent and Condition.STANDBY.value not in state.conditions:
        return "the authority signs no beats, so it may not know the newest epoch"
    return None


def _download(base: str) -> list[bytes]:
    with tempfile.TemporaryDirectory() as copy, open_url(base + download.PATH, TIMEOUT_S) as tar:
        download.unpack(tar, Path(copy))
        return list(GovernanceFolder(Path(copy)).envelopes())


def _fetch(url: str) -> tuple[_State, list[bytes]]:
    check_url(url)
    base = port_forward.reach_url(url).rstrip("/")
    try:
        with open_url(f"{base}/v1/state", TIMEOUT_S) as reply:
            state = msgspec.json.decode(reply.read(STATE_MAX_BYTES), type=_State)
        problem = _find_doubt(state)
        if problem is None:
            return state, _download(base)
    except urllib.error.HTTPError as error:
        error.close()
        is_busy = error.code == http.HTTPStatus.TOO_MANY_REQUESTS
        problem = "it serves another client now" if is_busy else f"status {error.code}"
    except (ProtocolError, msgspec.DecodeError):
        problem = "the answer is not that of an authority"
    except (OSError, ValueError, http.client.HTTPException) as error:
        problem = str(getattr(error, "reason", error))
    raise CliError(
        f"cannot read the fleet from {url}: {problem}; name the status port of a running "
        f"authority with --url, or {USE_PEERS}",
        terminal.UNAVAILABLE,
    )
