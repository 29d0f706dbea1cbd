"""What `sign` and `publish` need from each kind of draft. `sign_and_publish.KINDS` lists them."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from sidecar import terminal
from sidecar.authority.signing import object_draft
from sidecar.authority.signing.object_draft import Draft
from sidecar.cli.fleet_status.convergence import DenialCheck
from sidecar.cli.options.peer_options import PeerTarget
from sidecar.core import envelope
from sidecar.core.instant import WallMs
from sidecar.core.objects.signers import name_keys
from sidecar.core.objects.trust import Role, Trust
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.terminal import CliError


@dataclass(frozen=True, slots=True)
class Shown:
    """What a signer was shown.

    Attributes:
        subject: What messages call the object, such as `epoch 7`.
        fields: The same content for `-o json`.
    """

    subject: str
    fields: Mapping[str, object]


@dataclass(frozen=True, slots=True)
class Publication:
    """The arguments of `epochgate publish`.

    Attributes:
        file: The first file, for messages.
        draft: Its content.
        copies: The further files, with their content.
        target: The peers, and the trust document to start from.
        output: `table` or `json`.
        yes: Whether to publish without a question.
        force: Whether to publish in spite of doubts about the fleet.
        watch: Whether to wait until the fleet has adopted the object.
        timeout_ms: How long to wait.
        denials: How `watch` compares denials.
    """

    file: Path
    draft: Draft
    copies: Mapping[Path, Draft]
    target: PeerTarget
    output: str
    yes: bool
    force: bool
    watch: bool
    timeout_ms: int
    denials: DenialCheck

    def complete_envelope(self, trust: Trust, role: Role, now: WallMs) -> bytes:
        """Return the envelope with the signatures of all copies that count under `trust`.

        Raises:
            CeremonyError: a signature of the first file is for other content.
            CliError: a copy is for other content, or signatures are missing.
        """
        draft = merge_copies("publish", trust, role, self.draft, self.copies, now=now)
        tally = object_draft.tally(trust, role, draft, now)
        if tally.missing:
            waiting = name_keys(tally.waiting, trust.body) or "no valid key"
            raise CliError(
                f"publish: {self.file}: has {len(tally.signed)} of {tally.need} needed signatures "
                f"of role {role.value}, so nothing was published; {waiting} may still sign it with "
                "`epochgate sign`. If holders signed separate copies, give all of them",
                terminal.BAD_DATA,
            )
        return envelope.encode(draft.sealed)


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of draft. Its functions raise CeremonyError to refuse one.

    Attributes:
        role: The role whose keys sign it.
        review: Checks a draft without the peers, and prints what it means. It gets the signer's
            trust document, the time, and `table` or `json`.
        publish: Checks a draft against the fleet, and publishes it.
    """

    role: Role
    review: Callable[[Draft, Trust, WallMs, str], Shown]
    publish: Callable[[Publication], None]


def merge_copies(
    command: str,
    trust: Trust,
    role: Role,
    draft: Draft,
    copies: Mapping[Path, Draft],
    *,
    now: WallMs,
) -> Draft:
    """Return a draft with those signatures of itself and its copies that count.

    Raises:
        CeremonyError: a signature of the draft is for other content.
        CliError: a copy, which the message names, is for other content.
    """
    draft = object_draft.counted(trust, role, draft, now)
    for path, copy in copies.items():
        try:
            draft = object_draft.merge(trust, role, draft, copy, now)
        except CeremonyError as error:
            raise CliError(f"{command}: {path}: {error}", terminal.BAD_DATA) from None
    return draft
