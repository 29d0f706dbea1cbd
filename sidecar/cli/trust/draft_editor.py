"""Edit the draft of the next trust document.

* The draft follows the document in force: the newest on the peers, or the file without peers.
* An edit removes the signatures of the draft, with a warning. A completely signed draft is never
  edited, because it may be published already, and two documents of one version are a conflict.
* Floors are the lowest valid numbers of epochs and beats. They are read from the peers only if the
  options name peers, so that a key can be revoked without them.
"""

import functools
import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

import click
import msgspec

from sidecar import terminal
from sidecar.authority.signing import trust_draft, trust_edits
from sidecar.authority.signing import trust_floors as floor
from sidecar.authority.signing.object_signer import open_epoch
from sidecar.authority.signing.trust_draft import Draft
from sidecar.cli.options.common_options import FILE, output_option
from sidecar.cli.options.peer_options import PeerOptions, PeerTarget, load_trust
from sidecar.cli.output import questions, trust_document
from sidecar.cli.output.next_command import format_command
from sidecar.cli.trust import document_files, fleet_view, next_steps
from sidecar.cli.trust.document_files import read_draft
from sidecar.cli.trust.effects import Change, list_effects
from sidecar.cli.trust.preview import Preview
from sidecar.core.instant import WallMs
from sidecar.core.objects.trust import Mark, Role, Trust, TrustBody
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import atomic_file, clock, file_kind, saved_text
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.terminal import CliError

F = TypeVar("F", bound=Callable[..., object])
Edit = Callable[[TrustBody, WallMs], TrustBody]


@dataclass(frozen=True, slots=True)
class PlannedEdit:
    """A draft that was edited, checked and confirmed, but not written yet."""

    draft: Draft
    out: Path
    preview: Preview


@dataclass(frozen=True)
class DraftEditor:
    """Edits a draft, as the options say.

    Attributes:
        options: The trust document in force, and the peers to read floors from.
        floor_epoch: A file with the oldest epoch that stays valid, or None.
        out: The file of the draft, or None for the default name.
        output: `table` or `json`.
        yes: Whether to go on without asking.
    """

    options: PeerOptions
    floor_epoch: Path | None
    out: Path | None
    output: str
    yes: bool

    @functools.cached_property
    def _target(self) -> PeerTarget | None:
        return self.options.resolve() if self.options.config or self.options.peers else None

    @functools.cached_property
    def _chain(self) -> list[Trust]:
        if (target := self._target) is None:
            return [self._load_current()]
        return target.run(lambda peers: fleet_view.read_chain(peers, target.trust))

    @property
    def current(self) -> Trust:
        """The trust document in force."""
        return self._chain[-1]

    def plan(self, edit: Edit) -> PlannedEdit:
        """Apply an edit to the existing draft, or to a new one, and show its effects.

        Raises:
            CliError: the edit is not valid, the peers don't answer, or the user cancels.
        """
        now = clock.now().wall
        try:
            current = self.current
            out = self.out or Path(f"trust-{current.version + 1}.draft.json")
            edited = edit(_open_draft(out, current, now).body, now)
            body, view = self._set_floors(_make_room(edited, current), now)
            change = Change(current, trust_draft.check(current, Draft(body, {})), view, now)
        except CeremonyError as error:
            raise CliError(f"trust: {error}", terminal.BAD_DATA) from None
        preview = Preview(change, list_effects(change))
        if self.output != "json":
            trust_document.print_changes(current.body, body)
            terminal.print_text()
        preview.confirm("Draft", yes=self.yes)
        return PlannedEdit(Draft(body, {}), out, preview)

    def write(self, planned: PlannedEdit, new_keys: Sequence[Path] = ()) -> None:
        """Write the draft and print the next steps; `new_keys` are the key files made for it."""
        current, after = self.current, planned.preview.change.after
        draft, out = planned.draft, planned.out
        atomic_file.replace(out, draft.raw, document_files.MODE)
        if saved := document_files.save_versions(self._chain[1:], out.parent):
            terminal.print_text(
                f"note: version {current.version} is in force, but the file has version "
                f"{self._chain[0].version}; key holders with that file also need "
                f"{', '.join(map(str, saved))} beside the draft",
                err=True,
            )
        if self.output == "json":
            terminal.print_json(
                {
                    "draft": str(out),
                    "version": draft.body.version,
                    "sha256": draft.sha256,
                    "changes": trust_document.changes_json(current.body, draft.body),
                    **planned.preview.as_json(),
                    "new_keys": [str(path) for path in new_keys],
                    "old_keys": next_steps.old_keys(current, after),
                }
            )
            return
        previous = ("--previous", self.options.trust_file) if self.options.trust_file else ()
        sign = format_command(
            "trust",
            "sign",
            out,
            *previous,
            repeat=("--config", "--peer"),
            keys=("root", current.role_keys(Role.ROOT).threshold),
        )
        terminal.print_text(
            f"written: {out}: draft of version {draft.body.version}, {draft.sha256}",
            "next: edit the draft again, or sign it with the root keys and publish it:",
            f"  {sign}",
            f"  {next_steps.publish_command(out, has_peers=self._target is not None)}",
            *next_steps.finish_rotation(current, after),
            f"Nothing is in force yet. To discard the draft: {shlex.join(['rm', str(out)])}",
        )

    def edit(self, edit: Edit) -> None:
        """Apply an edit and write the draft."""
        self.write(self.plan(edit))

    def _load_current(self) -> Trust:
        if self.options.trust_file is None:
            raise CliError(
                "no trust document specified; use --trust trust.json or --config authority.yaml",
                terminal.USAGE,
            )
        return load_trust(self.options.trust_file)

    def _set_floors(
        self, body: TrustBody, now: WallMs
    ) -> tuple[TrustBody, fleet_view.FleetView | None]:
        current, view = self.current, None
        if self._target is not None:
            after = trust_draft.check(current, Draft(body, {}))
            try:
                view = self._target.run(lambda peers: fleet_view.read_view(peers, current, after))
            except CliError as error:
                hint = "to write a draft without the peers, give only --trust"
                raise CliError(f"{error.message}; {hint}", error.exit_code) from None
            if view.clocks.is_wrong:  # no later document could have an earlier date
                raise CeremonyError(f"{view.clocks.text}; correct the clock that is wrong")
            floors = floor.next_floors(view.state, body.floors, after, now)
            body = trust_edits.set_floors(body, floors)
        if self.floor_epoch is not None:
            mark = _epoch_mark(self.floor_epoch, current, now)
            body = trust_edits.set_floors(body, msgspec.structs.replace(body.floors, epoch=mark))
        return body, view


def draft_options(command: F) -> Callable[..., None]:
    """Add the options that all edits share, passed as a `DraftEditor` named `editor`."""

    @click.option(
        "--trust",
        "trust_file",
        type=FILE,
        help="Trust document on which the draft is based, unless the peers hold a newer "
        "version.  [default: trust.file in --config]",
    )
    @click.option(
        "--config",
        type=FILE,
        help="Configuration file of the authority (authority.yaml), which contains the "
        "addresses of the peers and the path of the trust document. The command "
        "reads the newest epoch and beats from the peers. The draft invalidates all "
        "older epochs and beats.",
    )
    @click.option(
        "--peer",
        "peers",
        multiple=True,
        metavar="URL",
        help="URL of a Redis peer, such as redis://host:6379/0. Repeat the option for "
        "each peer. Use --peer and --trust together, or use --config.",
    )
    @click.option(
        "--floor-epoch",
        type=FILE,
        help="File with a signed epoch. The draft invalidates all older epochs.",
    )
    @click.option(
        "--out",
        type=FILE,
        help="File to write the draft to. If the file already contains a draft, the "
        "command changes this draft.  [default: "
        "trust-<N+1>.draft.json]",
    )
    @questions.YES
    @output_option
    @functools.wraps(command)
    def resolved(
        *,
        trust_file: Path | None,
        config: Path | None,
        peers: tuple[str, ...],
        floor_epoch: Path | None,
        out: Path | None,
        output: str,
        yes: bool,
        **rest: object,
    ) -> None:
        options = PeerOptions(trust_file, config, peers)
        command(editor=DraftEditor(options, floor_epoch, out, output, yes), **rest)

    return resolved


def _open_draft(out: Path, current: Trust, now: WallMs) -> Draft:
    if not out.exists():
        return trust_draft.next_draft(current, now)
    draft = read_draft(out)
    try:
        trust_draft.check(current, draft)
    except CeremonyError as error:
        raise CeremonyError(f"{out}: {error}") from None
    if not any(side.missing for side in trust_draft.tallies(current, draft, now)):
        raise CeremonyError(
            f"{out} is completely signed and may be in force, so it can't be edited; draft the "
            f"next version with --trust {out}, or move the file away"
        )
    if draft.signatures:
        terminal.print_text(
            f"warning: {out}: removed {len(draft.signatures)} signatures, because the draft has "
            "changed; it must be signed again",
            err=True,
        )
    return draft


def _make_room(body: TrustBody, current: Trust) -> TrustBody:
    shorter = trust_edits.make_room(body, current.body)
    if count := len(set(body.revoked) - set(shorter.revoked)):
        terminal.print_text(
            f"warning: the trust document is nearly full, so the draft shortens or leaves out the "
            f"oldest revocations ({count}); their keys stay without a role, and version "
            f"{current.version} lists them",
            err=True,
        )
    return shorter


def _epoch_mark(path: Path, current: Trust, now: WallMs) -> Mark:
    try:
        epoch = open_epoch(saved_text.read_signed(path), current, now)
    except ProtocolError as error:
        problem = file_kind.mismatch(path, file_kind.FileKind.EPOCH)
        problem = problem or f"{error}; see: epochgate explain {error.reason.code}"
        raise CliError(f"--floor-epoch: {path}: {problem}", terminal.VERIFICATION_FAILED) from None
    return Mark(seq=epoch.seq, sha256=epoch.sha256)
