"""The index reads an export like a journal."""

import shutil

from sidecar.audit.format import checkpoints
from sidecar.audit.read import prover
from sidecar.console.lineage import copies


def test_an_export_is_indexed_while_it_grows_and_loses_a_bundle(logs, tmp_path):
    writer, export = logs.writer(), tmp_path / "exports" / "chat"
    logs.folders, ids = [export.parent], []
    for count in (100, 50):  # the second run replaces a partial bundle by a full one
        ids += [writer.decide(1000 + writer.size).decision_id for _ in range(count)]
        writer.sign()
        prover.export(writer.folder, export, checkpoints.read_vkey(writer.folder))
        (export / checkpoints.VKEY).unlink()  # as in the exports of the first release
        status = logs.update()
        assert (status.decisions, status.problems) == (len(ids), ())
        assert status.read_bytes == status.total_bytes
        assert logs.search().rows[0]["outcome"] == "permit"
        [found] = logs.read(copies.find_indexed, ids[-1])
        assert found.folder == export
    shutil.rmtree(export / "tile/entries/001.p")
    [problem] = logs.update().problems
    assert "tile/entries/001 is missing" in problem.problem
