"""A family is what `epochgate audit lineage` prints, also if it is broken or very large."""

from sidecar.audit.read.lineage import find_relatives
from sidecar.console.lineage import family
from tests.console.records import write_logs

UNKNOWN = "f" * 16 + "-1"


def depths(found):
    """Return the depth of each member that the command shows for the chosen decision."""
    result = {member.id: depth for depth, member in enumerate(found.path)}
    waiting = [found.path[-1]]
    for member in waiting:
        result |= {child.id: result[member.id] + 1 for child in member.children}
        waiting += member.children
    return result


def assert_agrees(logs, decision_id):
    found, folders = logs.family(decision_id), sorted(logs.folder.iterdir())
    relatives = find_relatives(folders, decision_id)
    assert depths(found) == {one.decision_id: one.depth for one in relatives}
    of_root = find_relatives(folders, found.path[0].id)
    assert {name: member.n is None for name, member in found.members.items()} == {
        one.decision_id: one.record is None for one in of_root
    }
    return found


def test_agrees_with_the_command(logs):
    written = write_logs(logs.folder, 200, logs=3)
    logs.update()
    for sample in written.samples[:10]:
        found = assert_agrees(logs, sample.parent_id)
        assert len(found.first_view()) == len(found.members) == found.path[0].below + 1
    assert logs.family(UNKNOWN) is None


def test_a_missing_parent_is_a_member_that_joins_its_children(logs):
    first, _ = (logs.writer().decide(ts, parent_id=UNKNOWN) for ts in (1, 2))
    logs.update()
    for name in (first.decision_id, UNKNOWN):
        found = assert_agrees(logs, name)
        assert (found.path[0].id, found.path[0].below, found.has_cycle) == (UNKNOWN, 2, False)


def test_a_circle_is_cut_and_reported(logs):
    writer = logs.writer()
    boot = writer.decide(1).boot
    own = writer.decide(2, parent_id=f"{boot}-2")
    first = writer.decide(3, parent_id=f"{boot}-6")
    second = writer.decide(4, parent_id=first.decision_id)
    logs.update()
    for chosen, path in ((own, [own]), (first, [second, first])):
        found = logs.family(chosen.decision_id)
        assert [member.id for member in found.path] == [one.decision_id for one in path]
        assert (found.has_cycle, len(found.first_view())) == (True, len(path))


def test_a_large_family_is_folded_and_its_denials_are_counted(logs, monkeypatch):
    writer = logs.writer()
    root = writer.decide(0).decision_id
    children = [writer.decide(ts, parent_id=root).decision_id for ts in range(1, 1200)]
    denied = writer.decide(2000, parent_id=children[-1], reason="EG204").decision_id
    logs.update()
    found = logs.family(root)
    assert (found.path[0].below, found.path[0].denied_below) == (1200, 1)
    assert [member.id for member, _ in found.first_view()] == [root, *children[:20]]
    assert [one.id for one, _ in logs.family(denied).first_view()] == [root, children[-1], denied]

    monkeypatch.setattr(family, "MEMBERS_MAX", 100)
    cut = logs.family(children[-1])
    assert (cut.is_complete, len(cut.members), denied in cut.members) == (False, 100, True)


def test_a_long_chain_shows_its_nearest_ancestors(logs):
    writer, chain = logs.writer(), [None]
    for ts in range(1500):
        chain.append(writer.decide(ts, parent_id=chain[-1]).decision_id)
    logs.update()
    found = logs.family(chain[-1])
    assert (found.is_complete, found.path[0].below) == (True, 1499)
    assert [member.id for member, _ in found.first_view()] == chain[-21:]
