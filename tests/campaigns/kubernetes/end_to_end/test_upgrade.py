"""A released version is installed as its own manual says, and upgraded as the current one says."""

import shlex
import sys

import pytest

from tests.campaigns.kubernetes.end_to_end.fleet import IMAGE, Fleet, image_of
from tests.campaigns.kubernetes.end_to_end.load import Load
from tests.campaigns.kubernetes.release import NAMESPACE
from tests.campaigns.upgrade.releases import SECOND, THIRD, released
from tests.support import manual
from tests.support.manual_commands import assigned

PAGES = {SECOND: "docs/kubernetes.md", THIRD: "docs/kubernetes/install.md"}


def install_release(fleet, commit):
    node = fleet.node
    old = released(commit, node.folder, "sidecar", "policies", "deploy", "docs", "Dockerfile")
    # Until the version is raised, the last release has the same tag as the current code.
    steps = [
        step.replace(IMAGE, f"{IMAGE}-released")
        for step in manual.steps(old.folder / PAGES[commit])
    ]
    node.add_image(image_of(steps), old.folder)
    command = old.folder / "epochgate"
    command.write_text(
        f"#!/bin/sh\nPYTHONPATH={shlex.quote(str(old.folder))} PYTHONSAFEPATH=1 "
        f'exec {shlex.join(old.command())} "$@"\n'
    )
    command.chmod(0o755)
    node.first_in_path.append(old.folder)
    fleet.install(steps)
    node.first_in_path.remove(old.folder)
    return image_of(steps)


@pytest.mark.parametrize(
    ("node", "commit"), [(one, one) for one in PAGES], indirect=["node"], ids=PAGES
)
def test_an_upgrade_under_streaming_load_loses_no_request_and_passes_none_ungated(node, commit):
    fleet = Fleet(node)
    old_image = install_release(fleet, commit)
    old = fleet.chat.wait()
    assert all(old_image in pod.images for pod in (*old, *fleet.pods_of("authority")))
    fleet.set_values(image={"tag": IMAGE.rpartition(":")[2]})
    with Load(node.network, fleet.chat.address, stream_seconds=7) as load:
        for line in assigned(__file__, "docs/deploy/upgrade.md"):
            fleet.shell_in_folder(line)
        new = fleet.chat.wait()
    sys.stdout.write(f"{len(load.answers)} requests\n")
    assert load.lost == []
    arrived = fleet.chat.arrived()
    assert [answer for answer in load.answers if not arrived[answer.user]] == []
    assert sum(answer.tokens > 0 for answer in load.answers) > 10
    assert all(pod.gone for pod in old)
    assert all(IMAGE in pod.images and '"user": "' in pod["model"].log for pod in new)
    assert [pod for pod in node.pods(NAMESPACE) if old_image in pod.images] == []
    fleet.shell_in_folder("epochgate halt --reason test")
    node.until(lambda: "EG901" in fleet.chat.ask().text, "the halt")
