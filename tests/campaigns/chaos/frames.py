"""Find the ends of RESP values, so that a proxy can forward whole values.

If bytes are not RESP, the connection becomes opaque and is forwarded unread. Source: Redis
serialization protocol, versions 2 and 3.
"""


class Frames:
    """Splits one direction of a connection into whole values.

    Attributes:
        opaque: Whether something other than RESP was received; bytes are passed on as received
            then.
    """

    def __init__(self) -> None:
        self._kept = b""
        self.opaque = False

    def feed(self, data: bytes) -> list[bytes]:
        """Return the values that are complete now, each as its bytes."""
        if self.opaque:
            return [data]
        self._kept += data
        values: list[bytes] = []
        start = 0
        try:
            while (end := frame_end(self._kept, start)) >= 0:
                values.append(self._kept[start:end])
                start = end
        except ValueError:
            self.opaque = True
            rest, self._kept = self._kept[start:], b""
            return [*values, rest]
        self._kept = self._kept[start:]
        return values


def frame_end(data: bytes, start: int) -> int:
    """Return the offset after the value that starts at `start`, or -1 if part of it is missing.

    Raises:
        ValueError: no value starts there.
    """
    line_end = data.find(b"\r\n", start)
    if line_end < 0:
        return -1
    mark, after = data[start : start + 1], line_end + 2
    if mark in (b"+", b"-", b":", b"_"):
        return after
    count = int(data[start + 1 : line_end])
    if mark == b"$":
        end = after if count < 0 else after + count + 2
        return end if end <= len(data) else -1
    if mark not in (b"*", b">", b"%"):
        raise ValueError(f"no value begins with {mark!r}")
    for _ in range(2 * count if mark == b"%" else count):
        after = frame_end(data, after)
        if after < 0:
            return -1
    return after


def arguments(frame: bytes) -> list[bytes]:
    """Return name and arguments of a command, or nothing if the value is not a command."""
    if frame[:1] != b"*":
        return []
    at, values = frame.index(b"\r\n") + 2, []
    while at < len(frame):
        end = frame_end(frame, at)
        if frame[at : at + 1] != b"$" or end < 0:
            return []
        values.append(frame[frame.index(b"\r\n", at) + 2 : end - 2])
        at = end
    return values
