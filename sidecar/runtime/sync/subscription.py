"""Receives hints on the connection that also carries the batches for a peer.

* When the connection is idle for the first time, it is switched to version 3 of the protocol and
  subscribed. Only this version permits other commands during a subscription.
* A server or an account may refuse either step. No batch fails for that: the sidecar finds orders
  by polling, and tries again after pauses that double from 1 s to 5 minutes.
* A peer that sends too many hints is unsubscribed for such a pause. If its hints don't end, the
  connection is closed.
* Servers close the connection of a subscriber for much smaller replies than that of other clients
  (`client-output-buffer-limit pubsub`). So the subscription is interrupted for large replies.

Source: Redis HELLO and SUBSCRIBE.
"""

import asyncio
from collections.abc import Callable

from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.runtime.sync.redis_pipeline import Batch, Pipeline
from sidecar.runtime.sync.resp import Replies
from sidecar.runtime.sync.resp_commands import Command, encode

PAUSE_S = 1.0
PAUSE_MAX_S = 300.0
HINTS_MAX = 200  # within a second; then the peer is unsubscribed
FLOOD_HINTS = 5_000  # within a second; then the connection is closed
HELLO_MAX_BYTES = 16 * 1024
HELLO_DEPTH_MAX = 4  # the reply lists modules, and each module its arguments


def hello_replies() -> Replies:
    """Return the limits for the reply to HELLO, which also fit those to (UN)SUBSCRIBE."""
    return Replies(1, HELLO_MAX_BYTES, value_max_bytes=HELLO_MAX_BYTES, depth_max=HELLO_DEPTH_MAX)


class Subscription:
    """Keeps the connections of a pipeline subscribed to a channel.

    Args:
        pipeline: Has the connection.
        channel: The name of the channel.
        on_hint: Takes each message; equal ones that arrive together only once. It must not raise
            an exception.
    """

    def __init__(self, pipeline: Pipeline, channel: str, on_hint: Callable[[bytes], None]) -> None:
        self._pipeline, self._channel, self._on_hint = pipeline, channel, on_hint
        self._time = asyncio.get_running_loop().time
        self._has_version_3 = False
        self._is_subscribed = False  # from the send of SUBSCRIBE to that of UNSUBSCRIBE
        self._may_send_hints = False  # from the send of SUBSCRIBE to the reply to UNSUBSCRIBE
        self._pause_s = 0.0
        self._paused_until_s = 0.0
        self._hints, self._hints_since_s = 0, 0.0
        self._batches = 0

    def on_idle(self) -> None:
        """Take the next step towards a subscription, if one is due."""
        if self._is_subscribed or self._time() < self._paused_until_s:
            return
        if self._has_version_3:
            self._is_subscribed = self._may_send_hints = True
            self._send(("SUBSCRIBE", self._channel), self._on_subscribed)
        else:
            self._send(("HELLO", "3"), self._on_hello)

    def interrupt(self) -> None:
        """End the subscription until the connection is idle again."""
        if self._is_subscribed:
            self._is_subscribed = False
            self._send(("UNSUBSCRIBE", self._channel), self._on_unsubscribed)

    def on_messages(self, messages: list[bytes]) -> PeerError | None:
        """Pass hints on, or return an error if the peer may not send them."""
        now_s = self._time()
        if now_s - self._hints_since_s >= 1:
            self._hints, self._hints_since_s = 0, now_s
        self._hints += len(messages)
        if not self._may_send_hints:
            return PeerError(PeerFault.PROTOCOL, "a message without a subscription")
        for message in dict.fromkeys(messages[:HINTS_MAX]):
            self._on_hint(message)
        if self._hints > HINTS_MAX and self._is_subscribed:
            self._pause()
            self.interrupt()
        if self._hints > FLOOD_HINTS:
            return PeerError(PeerFault.OVERSIZE, f"more than {FLOOD_HINTS} hints within a second")
        return None

    def on_closed(self, error: PeerError | None) -> None:
        """Begin anew with the next connection, after a pause if a message may be at fault."""
        is_bad = error is not None and error.fault in (PeerFault.PROTOCOL, PeerFault.OVERSIZE)
        if is_bad and self._is_subscribed:
            self._pause()
        self._has_version_3 = self._is_subscribed = self._may_send_hints = False

    def _on_hello(self, reply: object) -> None:
        self._has_version_3 = isinstance(reply, list)
        if not self._has_version_3:
            self._pause()

    def _on_subscribed(self, reply: object) -> None:
        if reply != "subscribe":
            self._is_subscribed = False
            self._may_send_hints &= isinstance(reply, Exception)  # the reply may only be late
            self._pause()

    def _on_unsubscribed(self, reply: object) -> None:
        self._may_send_hints &= isinstance(reply, Exception)
        if reply != "unsubscribe":
            self._pause()

    def _pause(self) -> None:
        now_s = self._time()
        if now_s < self._paused_until_s:
            return
        has_recovered = now_s - self._paused_until_s > PAUSE_MAX_S
        self._pause_s = min(max(PAUSE_S, 0 if has_recovered else 2 * self._pause_s), PAUSE_MAX_S)
        self._paused_until_s = now_s + self._pause_s

    def _send(self, command: Command, on_reply: Callable[[object], None]) -> None:
        self._batches += 1
        batch = Batch(encode([command]), hello_replies(), lambda values: values[0], on_reply)
        self._pipeline.add_to_connection(batch, b"hints %d" % self._batches)
