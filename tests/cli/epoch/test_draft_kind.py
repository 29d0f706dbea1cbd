"""`--draft`, `epochgate sign` and `epochgate publish`, against real peers."""

import base64
import dataclasses
import json
import shlex
import shutil
from pathlib import Path

import msgspec
import pytest

from sidecar.authority.signing import epoch_draft, object_draft, object_signer
from sidecar.cli.drafts import draft_file
from sidecar.cli.output import questions
from sidecar.core import canonical, envelope
from sidecar.core.objects import epoch
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock, file_kind
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.terminal import BAD_DATA, USAGE
from tests.cli.operator_session import Operator
from tests.support.builders import DAY_MS

pytestmark = pytest.mark.redis
DRAFT = Path("d.json")


class Team(Operator):
    def type(self, line, status=0):
        """Run a command, and return all that it printed. `sign` does not get the peers."""
        words = shlex.split(line)
        done = (self.fleet.run if "sign" in words[:2] else self.run)(*words)
        assert done.exit_code == status, done.output
        return done.output

    def sign(self, *numbers, file=DRAFT):
        return [self.type(f"sign {file} --key epoch-{one}.key") for one in numbers][-1]

    def draft_change(self):
        rules = json.loads(Path("policy.json").read_text())
        rules["rules"] = rules["rules"][:-1]
        Path("other.json").write_bytes(canonical.encode(rules))
        return self.type(f"epoch issue --keep --policy other.json --draft {DRAFT}")

    def refuses(self, text):
        """Check that a signer and the publisher refuse the draft, and change nothing."""
        before = DRAFT.read_bytes(), self.on_peers("GET", redis_keys.head_key("test"))
        assert text in self.type(f"sign {DRAFT} --key epoch-2.key", BAD_DATA)
        assert text in self.type(f"publish {DRAFT} --force", BAD_DATA)
        assert (DRAFT.read_bytes(), self.on_peers("GET", redis_keys.head_key("test"))) == before


@pytest.fixture
def team(valkeys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    made = Team(tmp_path, valkeys)
    assert made.issue("--not-after", "30d").exit_code == 0
    return made


def with_fields(draft, **fields):
    says = msgspec.structs.replace(epoch_draft.parse(draft).predicate, **fields)
    sealed = dataclasses.replace(draft.sealed, unverified_payload=epoch.encode_statement(says))
    return dataclasses.replace(draft, sealed=sealed)


def test_a_draft_is_signed_by_one_holder_after_the_other_and_published_once(team):
    assert "Looser:" in team.draft_change()
    assert file_kind.recognize(DRAFT) is file_kind.FileKind.OBJECT_DRAFT
    shown = team.sign(1)
    assert "Epoch 2 of domain test" in shown
    assert "next: send d.json to the holders" in shown
    assert "has 1 of 2 needed signatures" in team.type(f"publish {DRAFT}", BAD_DATA)
    assert team.newest()["seq"] == 1
    # A holder's editor saves the file in its own way.
    DRAFT.write_bytes(DRAFT.read_text().replace("\n", "\r\n").encode("utf-16"))
    assert "complete. next: epochgate publish d.json" in team.sign(2)
    team.type(f"publish {DRAFT}")
    assert team.newest()["sha256"] == draft_file.read(DRAFT).sha256
    assert "epoch 2 is already published" in team.type(f"publish {DRAFT}")
    team.epoch("renew")
    assert "and epoch 3 has replaced it" in team.type(f"publish {DRAFT}")
    assert team.newest()["seq"] == 3


def test_publishing_again_completes_a_partial_delivery(team):
    team.type(f"epoch renew --draft {DRAFT}")
    team.sign(1, 2)
    team.type(f"publish {DRAFT}")
    team.servers[0].do("FLUSHALL")
    team.type(f"publish {DRAFT}")
    assert len({*team.on_peers("GET", redis_keys.head_key("test"))}) == 1


def test_copies_are_merged_unless_they_have_other_content(team):
    team.type(f"epoch issue --for chat --policy policy.json --draft {DRAFT}")
    team.type("epoch renew --draft other.json")
    shutil.copy(DRAFT, "copy.json")
    team.sign(1)
    for file in ("copy.json", "other.json"):
        team.sign(2, file=file)
    for line in (f"sign {DRAFT} --merge other.json", f"publish {DRAFT} other.json"):
        assert "other.json: the copy has other content" in team.type(line, BAD_DATA)
    team.type(f"publish {DRAFT} copy.json")
    assert team.fleet.json("sign", DRAFT, "--merge", "copy.json")["complete"]
    team.type(f"epoch rollback --draft {DRAFT}")  # replaces the published draft
    team.sign(1, 2)
    team.type(f"publish {DRAFT}")
    assert team.newest()["reason"] == "rollback to epoch 1"


def test_a_policy_that_was_swapped_after_the_first_signature_is_refused(team):
    team.draft_change()
    team.sign(1)
    draft, content = draft_file.read(DRAFT), json.loads(DRAFT.read_text())
    policy = epoch_draft.parse(draft).predicate.policy.sha256
    content["blobs"][policy] = base64.b64encode(Path("policy.json").read_bytes()).decode()
    DRAFT.write_text(json.dumps(content))
    team.refuses("was replaced")

    # The digests now fit the other policy, and the first signature is kept.
    team.type("epoch renew --draft swapped.json")
    swapped = draft_file.read(Path("swapped.json"))
    sealed = dataclasses.replace(swapped.sealed, signatures=draft.sealed.signatures)
    draft_file.write(DRAFT, dataclasses.replace(swapped, sealed=sealed))
    team.refuses("was made for other content")


def test_a_draft_that_hides_a_part_of_the_change_is_refused(team):
    team.draft_change()
    draft, trust, now = draft_file.read(DRAFT), team.fleet.trust, clock.now().wall
    previous = envelope.parse(draft.related[0], epoch.MAX_BYTES)
    unsigned = envelope.encode(dataclasses.replace(previous, signatures=()))
    changed = [
        ("lacks the epoch that it follows", dataclasses.replace(draft, related=())),
        ("a part of the draft is not valid", dataclasses.replace(draft, related=(unsigned,))),
        ("do not follow from its settings", with_fields(draft, seq=900)),
        ("do not follow from its settings", with_fields(draft, not_before=now + DAY_MS)),
        ("is for the fleet other", with_fields(draft, domain="other")),
    ]
    for sha256 in draft.blobs:
        rest = {key: raw for key, raw in draft.blobs.items() if key != sha256}
        changed.append(("the draft lacks the", dataclasses.replace(draft, blobs=rest)))
    for text, one in changed:
        with pytest.raises(CeremonyError, match=text):
            epoch_draft.check(object_draft.read(canonical.encode(json.loads(one.raw))), trust, now)


def test_a_draft_that_the_fleet_has_outrun_is_refused(team):
    team.draft_change()
    team.sign(1, 2)
    team.epoch("renew")
    assert "moved on to another epoch 2" in team.type(f"publish {DRAFT} --force", BAD_DATA)
    team.draft_change()
    team.sign(1, 2)
    newer = team.rotate(Role.HALT)
    assert "which version 2 has replaced" in team.type(f"publish {DRAFT} --force", BAD_DATA)
    team.draft_change()
    assert "only version 1 is known here" in team.type(f"sign {DRAFT} --dry-run", BAD_DATA)
    Path("trust-2.json").write_bytes(newer)
    team.sign(1, 2)
    team.type(f"publish {DRAFT}")


def test_a_draft_can_wait_for_days_but_not_beyond_its_end(team):
    def write_dated(days):
        at = clock.now().wall + days * DAY_MS
        payload = object_signer.draft_epoch(content.plan, trust, content.previous, at)
        made = object_draft.create(epoch.PAYLOAD_TYPE, payload, draft.related, draft.blobs.values())
        draft_file.write(DRAFT, made)

    team.draft_change()
    draft, trust = draft_file.read(DRAFT), team.fleet.trust
    content = epoch_draft.check(draft, trust, clock.now().wall)
    write_dated(-31)
    team.refuses("epoch 2 expired at")
    write_dated(3)
    assert "in the future" in team.type(f"publish {DRAFT}", BAD_DATA)
    write_dated(-3)
    team.sign(1, 2)
    assert "Epoch 2 ends in 2" in team.type(f"publish {DRAFT}")


def test_sign_asks_on_a_terminal_and_signs_nothing_after_a_no(team, monkeypatch):
    team.draft_change()
    monkeypatch.setattr(questions, "can_answer", lambda: True)
    monkeypatch.setattr("click.confirm", lambda *_, **__: False)
    assert "cancelled" in team.type(f"sign {DRAFT} --key epoch-1.key", 1)
    team.type(f"sign {DRAFT} --key epoch-1.key --dry-run")
    assert not draft_file.read(DRAFT).sealed.signatures


def test_mistakes_get_a_message_that_says_what_to_do(team):
    assert "use --draft FILE" in team.type("epoch renew --key epoch-1.key", BAD_DATA)
    assert "use --draft FILE" in team.type("epoch renew", 2)
    assert "epochgate sign" in team.type("epoch renew --draft x --key epoch-1.key", 2)
    assert "is not a draft" in team.type("epoch renew --draft policy.json", USAGE)
    assert "is a policy, not a draft" in team.type("publish policy.json", BAD_DATA)
    team.draft_change()
    assert "use a key of role epoch" in team.type(f"sign {DRAFT} --key root-1.key", BAD_DATA)
    team.sign(1)
    assert "has signatures" in team.type(f"epoch renew --draft {DRAFT}", USAGE)
    DRAFT.write_bytes(DRAFT.read_bytes()[:500])
    team.refuses("is damaged")


def test_the_same_commands_take_the_draft_of_a_trust_document(team):
    team.type(f"trust renew --out {DRAFT}")
    shutil.copy(DRAFT, "copy.json")
    team.type(f"sign {DRAFT} --key root-1.key")
    team.type("sign copy.json --key root-2.key")
    team.type("trust renew --expires 9d --out swapped.json")
    swapped = json.loads(Path("swapped.json").read_text())
    swapped["signatures"] = json.loads(DRAFT.read_text())["signatures"]
    Path("swapped.json").write_text(json.dumps(swapped))
    assert "for other content" in team.type("sign swapped.json --key root-2.key", BAD_DATA)
    assert "1 more of" in team.type(f"publish {DRAFT}", BAD_DATA)
    # The file that it tells the user to copy must have both signatures.
    assert "cp trust-2.json" in team.type(f"publish {DRAFT} copy.json")
    assert "already in force" in team.type("publish trust-2.json")


def test_issue_shows_the_same_as_sign_and_warns_of_cases_that_cannot_run(team):
    Path("cases.yaml").write_text("kind: [")
    printed = team.issue("--not-after", "60d").stderr
    assert "Looser:   yes" in printed
    assert "warning: the test cases in " in printed
