"""Drills of authorities: shared keys, old files, wrong clocks, and beats that stop."""

import shutil
from concurrent.futures import ThreadPoolExecutor

import msgspec

from sidecar.core import canonical
from sidecar.core.objects import beat, short_beat
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import signer
from tests.support.waiting import wait_until
from tests.system.drills.harness.fleet import DOMAIN
from tests.system.drills.harness.scripts import drill


def conditions(authority):
    return authority.status().get("conditions", {})


def roles(*authorities):
    """Wait until exactly one of the authorities signs; return it, and then those that wait."""

    def find():
        # Each is asked once. If it gave way between two requests, it would get both roles.
        answers = [(one, conditions(one)) for one in authorities]
        signing = [one for one, shown in answers if "key-shared" in shown]
        waiting = [one for one, shown in answers if "standby" in shown and one not in signing]
        return len(signing) == 1 and len(waiting) == len(authorities) - 1 and signing + waiting

    return wait_until(find, "one authority signs and the others wait")


def wait_for_beats(*authorities):
    def count():
        return sum(one.status().get("committed", 0) for one in authorities)

    before = count()
    wait_until(lambda: count() > before + 1, "another authority signs")


def start_together(*authorities):
    with ThreadPoolExecutor(len(authorities)) as threads:
        list(threads.map(lambda one: one.start(), authorities))


def end_with_runbook(fleet, *running):
    _, *waiting = roles(*running)
    for one in waiting:
        assert (
            "shared-beat-key"
            in one.expect_event("authority", fact="standby", level="error")["advice"]
        )
        assert one.get("/readyz")[0] == 200
    fleet.expect_finding("authorities", "beat key .* is shared", result="warning")
    fleet.follow_runbook(lambda: [one.stop() for one in waiting])


@drill("shared-beat-key")
def the_signer_is_paused_and_its_successor_is_killed(fleet):
    fleet.prepare()
    fleet.add_authority(keys=1)
    fleet.start()
    first, second = roles(*fleet.authorities)
    with first.paused():
        wait_for_beats(second)
    # Either may sign now: on a busy machine, a late beat lets the other one take over again.
    signing, waiting = roles(first, second)
    signing.kill()
    wait_for_beats(waiting)
    signing.start()
    end_with_runbook(fleet, first, second)


@drill("shared-beat-key/one-backup")
def three_start_together_from_one_backup_while_a_peer_is_down(fleet):
    fleet.start(authorities=2)
    first, other = fleet.authorities
    backup = first.copy_state("backup")
    first.stop()
    fleet.peers[0].stop()
    copies = [first, fleet.add_authority(keys=1), fleet.add_authority(keys=1)]
    for one in copies:
        one.replace_state(backup)
    start_together(*copies)
    signing, *waiting = roles(*copies)
    other.stop()
    signing.kill()
    wait_for_beats(*waiting)
    end_with_runbook(fleet, *waiting)


@drill("shared-beat-key/wrong-clock")
def the_clock_of_the_signer_jumps(fleet):
    fleet.prepare()
    fleet.add_authority(keys=1)
    fleet.start()
    first, second = roles(*fleet.authorities)
    wait_until(lambda: second.status()["clock_offset_ms"] is not None, "its clock is confirmed")
    first.shift_clock(-10_000)
    wait_until(lambda: "standby" in conditions(first), "the other takes over")
    first.expect_event("authority", fact="clock-off", level="error")
    first.shift_clock(0)
    end_with_runbook(fleet, first, second)


def evidence(sidecar):
    return {hold["evidence"] for hold in sidecar.status()["holds"]}


@drill("fleet-quarantined")
def old_and_new_sidecars_hold_several_pieces_of_evidence(fleet):
    fleet.prepare(services=("chat", "chat"))
    new, old = fleet.sidecars
    old.configure({"sync": {"quorum": 2, "ttl": "4s", "skew": "500ms", "drift": "2000ppm"}})
    old.release = fleet.first_release()
    fleet.start()
    key = signer.load(fleet.folder / "keys/beat-1.key")
    name, peer = redis_keys.beat_key(DOMAIN, key.key_id), fleet.peers[0].client

    def sign_twice_until(condition):
        def sign():
            body = msgspec.structs.replace(beat.parse_unverified(peer.get(name)), interval_ms=499)
            twin = signer.sign(beat.PAYLOAD_TYPE, canonical.dump(body), key)
            peer.set(name, twin)
            peer.set(redis_keys.short_beat_key(DOMAIN, key.key_id), short_beat.encode(twin))
            return condition()

        wait_until(sign, "sidecars find beats with one number")

    sign_twice_until(lambda: len(evidence(new)) >= 3)
    fleet.expect_closed(reason="EG803")
    fleet.remove_load(new)
    with new.paused():
        known = len(evidence(old))
        sign_twice_until(lambda: len(evidence(old)) >= known + 2)
        wait_for_beats(fleet.authority)
    fleet.add_load(new, denial="EG803")
    assert evidence(old) - evidence(new), "the reports alone do not name all evidence"
    fleet.expect_finding("sidecars", "two beats of the key .*clear --quarantine")
    fleet.expect_finding("sidecars", "too old to report the evidence")
    fleet.follow_runbook(None, REASON="drill", OLD_SIDECARS=old.status_url)


@drill("old-trust-file")
def an_authority_is_rebuilt_with_a_new_key_and_the_old_file(fleet):
    fleet.start(authorities=2)
    first, second = fleet.authorities
    key = fleet.folder / "keys/beat-rebuilt.key"
    fleet.command("trust", "new-key", key)
    fleet.command("trust", "add-key", "--role", "beat", "--new-key", key)
    fleet.command("trust", "sign", "trust-2.draft.json")
    pinned = (fleet.folder / "trust.json").read_bytes()
    fleet.command("trust", "publish", "trust-2.draft.json")
    (fleet.folder / "trust.json").write_bytes(pinned)
    second.stop()
    second.replace_state()
    second.configure({"keys": {"beat": str(key)}})
    second.start()
    wait_for_beats(second)
    first.stop()
    assert "the peers have version 2" in fleet.command("config", "check", second.file).err
    fleet.expect_finding("config", "has trust document 1, the peers 2", result="warning")
    fleet.follow_runbook(
        lambda: shutil.copy(fleet.folder / "trust-2.draft.json", fleet.folder / "trust.json"),
        CONFIG=second.file,
    )


def shift_the_clock(fleet, ms, words):
    fleet.start()
    authority = fleet.authority
    authority.shift_clock(ms)
    fleet.expect_closed()
    assert words in authority.expect_event("authority", fact="clock-off", level="error")["detail"]
    assert abs(authority.metric("epochgate_clock_offset_seconds") - ms / 1000) < 1
    fleet.expect_output(f"clock-off.*{words}", "status", "--url", authority.status_url)
    fleet.follow_runbook(lambda: authority.shift_clock(0))
    authority.expect_event("authority", fact="clock-off", over=True)


@drill("authority-clock")
def the_clock_of_the_only_authority_is_ahead(fleet):
    shift_the_clock(fleet, 10_000, "s ahead")


@drill("authority-clock/behind")
def the_clock_of_the_only_authority_is_behind(fleet):
    shift_the_clock(fleet, -10_000, "s behind")


@drill("authority-signs-nothing")
def the_peers_refuse_the_beats_of_the_only_authority(fleet):
    fleet.start()
    for peer in fleet.peers[:2]:
        peer.client.config_set("min-replicas-to-write", 1)
    fleet.expect_closed(reason="EG102")

    def repeated():
        lines = fleet.authority.events("authority", fact="uncommitted", level="error")
        return next((line for line in lines if "for_seconds" in line), None)

    line = wait_until(repeated, "the error is repeated")
    assert "epochgate check --only peers" in line["advice"]
    output = fleet.follow_runbook(
        lambda: [peer.client.config_set("min-replicas-to-write", 0) for peer in fleet.peers],
        AUTHORITY_URL=fleet.authority.status_url,
    )
    assert "uncommitted" in output
