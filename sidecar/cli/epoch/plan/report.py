"""Print the result of `epoch plan` as text, as Markdown for a pull request, or as JSON."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from sidecar import terminal
from sidecar.cli.drafts import draft_file
from sidecar.cli.epoch.plan.comparison import Comparison
from sidecar.cli.epoch.plan.kept_draft import KeptDraft
from sidecar.cli.epoch.review import Review, print_review
from sidecar.core.objects.trust import Role
from sidecar.core.wording import format_time

_MARKUP = re.compile(r"[\\`*_\[\]<>|~&$#@]|:(?=//)|(?<=www)\.", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Report:
    """A comparison. If nothing differs, it has neither a review nor a draft."""

    comparison: Comparison
    review: Review | None
    kept: KeptDraft | None

    @property
    def summary(self) -> str:
        """The result in one sentence."""
        newest = self.comparison.before.epoch
        if newest is None:
            return "The fleet has no epoch yet."
        if self.review is not None:
            return f"The files differ from epoch {newest.seq}."
        end = format_time(newest.predicate.not_after)
        return f"No difference: epoch {newest.seq} has these files. It ends at {end}."

    @property
    def warnings(self) -> list[str]:
        """All warnings, each as the rest of a line."""
        lines = [*self.comparison.warnings]
        if self.kept is not None and self.kept.action == "replaced":
            lines.append(
                f"the signed draft in {self.kept.path} did not fit these files and the newest "
                "epoch, so it was replaced; the holders have to sign again"
            )
        return lines

    def print(self, output: str) -> None:
        """Print the report as `text`, `markdown` or `json`."""
        if output == "json":
            terminal.print_json(self._as_json())
        elif output == "markdown":
            terminal.print_text(*self._markdown())
        else:
            self._print_text()

    def _print_text(self) -> None:
        if self.review is not None:
            print_review(self.review)
        for warning in self.warnings:
            terminal.print_text(f"warning: {warning}", err=True)
        terminal.print_text(self.summary)
        if (kept := self.kept) is None:
            return
        terminal.print_text(_describe_draft(kept))
        if kept.tally.missing:
            draft_file.print_next_steps(kept.path, self.comparison.before.trust, Role.EPOCH)
        else:
            publish = draft_file.next_commands(kept.path, Role.EPOCH)[1]
            terminal.print_text("To publish it:", f"  {publish}", err=True)

    def _markdown(self) -> Iterator[str]:
        yield f"### Epochgate, domain {_escape(self.comparison.before.trust.domain)}"
        yield from ("", self.summary)
        for warning in self.warnings:
            yield from ("", f"> **Warning:** {_escape(warning)}")
        if (review := self.review) is not None:
            yield ""
            yield from (f"- **{label}:** {_escape(text)}" for label, text in review.facts)
            for heading, findings in review.sections:
                yield from ("", f"#### {_escape(heading)}", "")
                for one in findings:
                    mark = f"**{one.mark}:** " if review.is_compared else ""
                    yield f"- {mark}{_escape(one.sentence)}"
        if self.kept is not None:
            yield from ("", _escape(_describe_draft(self.kept)))

    def _as_json(self) -> dict[str, object]:
        newest, kept = self.comparison.before.epoch, self.kept
        draft = kept and {
            "file": str(kept.path),
            "sha256": kept.draft.sha256,
            "action": kept.action,
            "signed": len(kept.tally.signed),
            "needed": kept.tally.need,
            "complete": not kept.tally.missing,
        }
        return {
            "differs": self.review is not None,
            "epoch": None if newest is None else newest.seq,
            "review": None if self.review is None else self.review.as_json(),
            "warnings": self.warnings,
            "draft": draft,
        }


def _describe_draft(kept: KeptDraft) -> str:
    done = "is up to date" if kept.action == "kept" else "was written"
    return (
        f"The draft {kept.path} {done}. It has {len(kept.tally.signed)} of {kept.tally.need} "
        f"needed signatures, and the digest {kept.draft.sha256}."
    )


def _escape(text: str) -> str:
    """Return text that Markdown shows as it is, inside of a line."""
    return _MARKUP.sub(lambda found: f"\\{found[0]}", text)
