"""What the demo page tells about the audit log."""

from types import SimpleNamespace

import pytest

from sidecar.deployment.demo.controls.actions import compare_with_upstream
from sidecar.deployment.demo.controls.channel import OperationError
from sidecar.deployment.demo.controls.story import Story


def decision(at_ms, reason=None, path="/v1/chat/completions"):
    return {
        "type": "decision", "ts": at_ms, "method": "POST", "path": path, "reason": reason,
        "decision": "deny" if reason else "permit", "decision_id": f"boot-{at_ms}",
    }  # fmt: skip


def test_only_new_results_are_told_under_the_button_that_came_before():
    story = Story(4000)
    story.begin(10, "first")
    story.begin(20, "second")
    others = decision(13, "EG302", "/<script>")
    for record in (
        decision(11),
        decision(12),
        others,
        decision(21, "EG901"),
        decision(22, "EG901"),
    ):
        story.read(record)
    told = [[event.decision for event in step.events] for step in story.steps]
    assert told == [["boot-11"], ["boot-21"]]


def halt(signed_ms):
    detail = {"action": "halt", "scope": {"kind": "global"}, "issued_at": signed_ms}
    return {"type": "halt", "ts": signed_ms + 10, "detail": detail}


@pytest.mark.parametrize("order", [1, -1])
def test_the_delay_of_a_cut_counts_from_its_own_halt_whichever_is_recorded_first(order):
    story = Story(4000)
    story.read(halt(100))
    story.read({"type": "transition", "ts": 200, "detail": {"to": "running"}})
    story.begin(300, "Halt")
    story.streams.append("boot-1")
    cuts = [
        {"type": "outcome", "ts": 512, "reason": "EG901", "decision_id": stream}
        for stream in ("boot-1", "boot-2")
    ]
    for record in [halt(500), *cuts][::order]:
        story.read(record)
    (event,) = story.steps[0].events
    assert event.text == "The sidecar cut the stream 12 ms after the halt was signed."


def test_a_request_at_the_upstream_without_a_permit_in_the_log_is_an_error(tmp_path):
    (tmp_path / "00000000.jsonl").write_text(
        '{"decision":"permit","decision_id":"a-1"}\n{"decision":"deny","decision_id":"a-2"}\n'
    )
    received = tmp_path / "received"
    plan = SimpleNamespace(received=received, journals=[tmp_path])
    received.write_text("a-1\n")
    assert compare_with_upstream(plan).startswith("All 1 ")
    received.write_text("a-1\na-2\nnone\n")
    with pytest.raises(OperationError, match="2 requests reached the upstream without a record"):
        compare_with_upstream(plan)
