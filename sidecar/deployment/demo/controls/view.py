"""Describe the demo for its page: the answer of `GET /state`."""

from dataclasses import asdict
from typing import Any

from sidecar.core.reason import Reason
from sidecar.deployment.demo.client import Answer, Stream
from sidecar.deployment.demo.controls.actions import BUTTONS, FAULTS, Actions
from sidecar.deployment.demo.controls.channel import Plan
from sidecar.deployment.demo.controls.observer import WINDOW_MS, Observer
from sidecar.deployment.demo.controls.story import CHAT, MODELS, explain
from sidecar.runtime.host import clock

SHOWN_TOKENS = 28  # the text then starts again, so that words do not move while people read them
SILENT_MS = 1000  # five beats
_ORDER = ("authority", "peers", "forgery", "policy", "halt", "sidecar")


def describe(plan: Plan, observer: Observer, actions: Actions) -> dict[str, object]:
    """Return all that the page shows."""
    now_ms, faults, beat_ms = clock.now().wall, actions.faults, observer.content.beat_ms
    is_silent = beat_ms is None or now_ms - beat_ms > SILENT_MS
    last_chat = observer.chats[-1] if observer.chats else None
    return {
        "now_ms": now_ms,
        "ttl_ms": plan.ttl_ms,
        "window_ms": WINDOW_MS,
        "gate": _gate(observer.gate, faults),
        "faults": faults,
        "buttons": _buttons(plan, faults),
        "running": actions.running,
        "is_authority_silent": faults["authority"] or is_silent,
        "peers": observer.story.peers if observer.gate else {},
        "leases": list(observer.leases),
        "requests": [(answer.got.wall, answer.status) for answer in observer.chats],
        "answers": [_answer(CHAT, last_chat), _answer(MODELS, observer.models)],
        "streams": [_stream(stream) for stream in observer.streams],
        "family": observer.family,
        "story": [
            {
                "at_ms": step.at_ms,
                "title": step.title,
                "events": [asdict(event) for event in sorted(step.events, key=lambda e: e.at_ms)],
            }
            for step in reversed(observer.story.steps)
        ],
    }


def _gate(state: dict[str, Any] | None, faults: dict[str, bool]) -> dict[str, object]:
    reason = state["reason"] if state else None
    is_open = state is not None and reason is None
    causes = [
        text
        for name, text in (("authority", "the authority is silent"), ("peers", "two peers are cut"))
        if faults[name]
    ]
    because = " and ".join(causes)
    if state is None:
        verdict = "The sidecar does not run." if faults["sidecar"] else "The sidecar is silent."
        detail = "Clients get no answer, and nothing reaches the model through this sidecar."
    elif reason is not None:
        verdict, detail = "The gate is closed.", f"{explain(reason)}."
        if reason == Reason.LEASE_EXPIRED.code:
            verdict = "The gate closed by itself."
        if because and reason != Reason.HALT_GLOBAL.code:
            detail = f"{explain(reason)}, because {because}."
    elif because:
        verdict = "The gate is still open."
        detail = f"Its lease is running out, because {because}."
    else:
        verdict = "The gate is open."
        detail = f"The sidecar holds a lease for epoch {state['epoch']['seq']}."
        detail += " It ignores the forged epoch." * faults["forgery"]
        detail += " The policy denies the list of models." * faults["policy"]
    return {
        "is_open": is_open,
        "reason": reason,
        "verdict": verdict,
        "detail": detail,
        "lease_ms": state["lease"]["left_ms"] if state and is_open else 0,
    }


def _buttons(plan: Plan, faults: dict[str, bool]) -> list[dict[str, object]]:
    def button(action: str, *, is_undo: bool) -> dict[str, object]:
        label, hint = BUTTONS[action]
        hint = hint.format(ttl=f"{plan.ttl_ms / 1000:g}")
        return {"action": action, "label": label, "hint": hint, "is_undo": is_undo}

    return [
        *(
            button(fault.undo if faults[fault.name] else fault.cause, is_undo=faults[fault.name])
            for fault in sorted(FAULTS, key=lambda fault: _ORDER.index(fault.name))
        ),
        button("repair", is_undo=False),
    ]


def _answer(request: str, answer: Answer | None) -> dict[str, object]:
    if answer is None:
        return {"request": request, "status": None, "text": "not sent yet"}
    text = f"{answer.status} {explain(answer.reason)}".strip() if answer.status else "no connection"
    return {"request": request, "status": answer.status, "text": text}


def _stream(stream: Stream) -> dict[str, object]:
    is_cut = stream.ended is not None and not stream.done
    text = "".join(stream.tokens[(stream.words - 1) // SHOWN_TOKENS * SHOWN_TOKENS :])
    return {
        "decision": stream.headers.get("x-epochgate-decision-id"),
        "tokens": stream.words,
        "text": text.replace(" .", "."),
        "cut": (stream.error or "The connection was lost.") if is_cut else None,
    }
