"""The address of a record, with which a report says where a statement comes from."""

import msgspec


class RecordRef(msgspec.Struct, frozen=True):
    """The name of a log, and the index of a record in it."""

    log: str
    seq: int
