"""Checks for what auditors receive: lists of instances, and exported logs."""

from functools import cache
from pathlib import Path

from sidecar.audit.format import exports
from sidecar.audit.read import prover, verifier
from sidecar.authority.instances import day_list
from sidecar.core import envelope
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import signer
from tests.audit.journals import KEY, make_journal
from tests.audit_report.builders import Authority
from tests.support.builders import DOMAIN
from tests.system.fuzz.files import temporary_folder

RECORDS = 4
NAME = "chat-0123456789abcdef"


@cache
def _signed_list() -> tuple[Authority, Path, bytes]:
    authority = Authority(temporary_folder() / "state")
    log = day_list.ListedLog(origin=f"test/{NAME}", size=1, root="a" * 64, seen_ms=1)
    instance = day_list.ListedInstance(
        instance=NAME, service="chat", version="0.3.0", public="b" * 64, first_report_ms=1,
        last_report_ms=2, logs=(log,),
    )  # fmt: skip
    file = authority.write_list([instance], [(0, 1000)])
    return authority, file, envelope.parse(file.read_bytes(), day_list.MAX_BYTES).unverified_payload


def list_seed() -> bytes:
    """Return the signed bytes of a list with one instance."""
    return _signed_list()[2]


def check_list(data: bytes) -> None:
    """Check a signed list: it is refused, or it has the same content after signing it again."""
    authority, file, seed = _signed_list()
    key = authority.signer
    file.write_bytes(signer.sign(day_list.PAYLOAD_TYPE, data, key))
    try:
        body, _ = day_list.read(file, DOMAIN, {key.key_id: key.public})
    except ProtocolError:
        assert data != seed
        return
    file.write_bytes(day_list.sign(body, key))
    assert day_list.read(file, DOMAIN, {key.key_id: key.public})[0] == body


@cache
def _export() -> tuple[Path, Path, bytes]:
    journal, export = temporary_folder(), temporary_folder()
    make_journal(journal, RECORDS, RECORDS)
    prover.export(journal, export, KEY)
    bundle, _ = exports.bundle_files(export)[0]
    return export, bundle, bundle.read_bytes()


def export_seed() -> bytes:
    """Return the only bundle of records of an export."""
    return _export()[2]


def check_export(data: bytes) -> None:
    """Check an export with another bundle: only the signed records are verified."""
    export, bundle, seed = _export()
    bundle.write_bytes(data)
    assert verifier.verify(export, KEY).verified == (data == seed)
    list(exports.remaining_entries(export))
