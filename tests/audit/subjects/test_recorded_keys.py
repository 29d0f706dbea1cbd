"""The ID of a digest key stays in a log after the `start` record was pruned."""

import io
from contextlib import closing

import pytest

from sidecar.audit.format import log_start, segments
from sidecar.audit.subjects import digest, key_check, recorded_keys
from sidecar.core.decision.gate import Gate
from sidecar.gate.recording import audit_log
from sidecar.runtime.config.sections import Audit
from sidecar.runtime.telemetry import logs as process_logs
from tests.audit import journals
from tests.audit.subjects import logs
from tests.support import builders


async def test_pruning_keeps_the_key_id_of_the_process_before(tmp_path, monkeypatch):
    boot = logs.run(tmp_path, [logs.request("alice")] * 12, logs.OTHER_KEY, segment_bytes=1500)
    lines = [line[:-1] for line in segments.lines(tmp_path)]
    journals.write_checkpoint(tmp_path, lines)
    monkeypatch.setattr(audit_log, "_beat_time_ms", lambda _: builders.NOW + 10_000)
    opened = audit_log.open_audit_log(
        Audit(tmp_path, retention_ms=1), audit_log.Keys(journals.SIGNER, logs.KEY),
        journals.ORIGIN, Gate(), process_logs.setup("info", io.StringIO(), lambda _: None),
    )  # fmt: skip
    with closing(opened.journal):
        monkeypatch.setattr(opened.pruner, "_signed_size", lambda: 1000)
        await opened.pruner.run_step()
        await opened.pruner.run_step()
    assert 0 < log_start.read(tmp_path).pruned < len(lines)
    *_, start, prune = map(recorded_keys.key_ids_in, segments.lines(tmp_path))
    assert list(start.values()) == [digest.key_id(logs.KEY)]
    assert prune == {boot: digest.key_id(logs.OTHER_KEY), **start}
    with pytest.raises(key_check.OtherKeyError, match=digest.key_id(logs.OTHER_KEY)):
        key_check.check([tmp_path], [digest.make(logs.KEY, "subject", "alice")])
    assert not key_check.check([tmp_path], [digest.make(logs.OTHER_KEY, "subject", "a")]).unchecked


@pytest.mark.parametrize("detail", [b"7", b'{"digest_key_id":7,"earlier_digest_key_ids":[1]}'])
def test_a_damaged_record_names_no_key(detail):
    line = b'{"boot":"b","detail":%b,"type":"start","v":1}\n' % detail
    assert recorded_keys.key_ids_in(line) == {}
