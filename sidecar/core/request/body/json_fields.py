"""Read named fields from a JSON body, if every common parser would find the same values."""

from collections.abc import Sequence

import msgspec

from sidecar.core.request.body.problem import Fields, UnreadableError

VALUE_MAX_BYTES = 4096
BATCH_MAX = 128


class _Key:
    def __init__(self, text: str) -> None:
        self.text = text


_OBJECT = msgspec.json.Decoder(dict[_Key, msgspec.Raw], dec_hook=lambda _, text: _Key(text))
_LIST = msgspec.json.Decoder(list[msgspec.Raw])


class JsonFields:
    """Reads the fields with the given dotted names from JSON bodies."""

    def __init__(self, names: Sequence[str], *, has_batches: bool = False) -> None:
        self._names = tuple(dict.fromkeys(names))
        self._has_batches = has_batches

    def read(self, body: bytes) -> tuple[Fields, ...]:
        """Return the fields of each object of a complete body."""
        try:
            body.decode()
            is_batch = self._has_batches and body.lstrip().startswith(b"[")
            items = [bytes(item) for item in _LIST.decode(body)] if is_batch else [body]
            if not 0 < len(items) <= BATCH_MAX:
                raise UnreadableError(f"the batch is empty or has more than {BATCH_MAX} items")
            return tuple(self._fields(item) for item in items)
        except msgspec.ValidationError:
            raise UnreadableError("the body is no JSON object") from None
        except RecursionError:
            raise UnreadableError("the JSON of the body is nested too deeply") from None
        except ValueError:
            raise UnreadableError("the body is not valid JSON in UTF-8") from None

    def scanner(self) -> "JsonScanner":
        """Return a reader for one body that arrives in pieces."""
        return JsonScanner(self)

    def _fields(self, text: bytes) -> Fields:
        _OBJECT.decode(text)
        found = ((name, _value(text, name)) for name in self._names)
        return tuple((name, value) for name, value in found if value)


def _value(text: bytes, name: str) -> bytes:
    for step in name.split("."):
        if not text.lstrip().startswith(b"{"):
            return b""
        alike = [
            (key.text, value)
            for key, value in _OBJECT.decode(text).items()
            if key.text.partition("\0")[0].casefold() == step.casefold()
        ]
        if len(alike) > 1:
            raise UnreadableError(
                f'the body has more than one key "{name}", or one that some readers take for it'
            )
        if alike and alike[0][0] != step:
            raise UnreadableError(f'the key "{name}" of the body is not in lower case')
        text = bytes(alike[0][1]) if alike else b""
    if len(text) > VALUE_MAX_BYTES:
        raise UnreadableError(f'the "{name}" of the body is too long')
    return text


class JsonScanner:
    """Reads the fields of one body while it arrives."""

    def __init__(self, fields: JsonFields) -> None:
        self._fields = fields
        self._text = bytearray()

    def feed(self, data: bytes) -> None:
        """Process the next piece of the body."""
        self._text += data

    def end(self) -> tuple[Fields, ...]:
        """Return the fields of each object of the body."""
        return self._fields.read(bytes(self._text))
