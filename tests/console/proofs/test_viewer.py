"""The offline viewer is one file with the source of the page. test_page.py opens it."""

import hashlib
import re

import pytest

from sidecar.cli.main import main
from sidecar.console.proofs import viewer
from sidecar.console.proofs.texts import TEXTS


def test_the_command_writes_the_same_bytes_each_time(tmp_path, capsysbinary):
    for arguments in (["-O", str(tmp_path / "viewer.html")], []):
        with pytest.raises(SystemExit) as ended:
            main(["proof", "viewer", *arguments])
        assert not ended.value.code
    written, printed = (tmp_path / "viewer.html").read_bytes(), capsysbinary.readouterr().out
    assert printed.endswith(hashlib.sha256(written).hexdigest().encode() + b"\n" + written)


def test_the_file_has_each_line_of_its_modules_and_no_code_for_requests():
    text = viewer.build().decode()
    names = re.findall(r'^modules\["(.+)"\] =', text, re.MULTILINE)
    assert {"verify/proof.js", "pages/proof/viewer.js"} < set(names)
    for name in (*names, "console.css"):
        lines = (viewer.STATIC / name).read_text().splitlines()
        assert all(x.removeprefix("export ") in text for x in lines if not x.startswith("import "))
    assert not re.search(r"fetch\(|EventSource|XMLHttpRequest|unsafe-", text)
    assert TEXTS["reasons"]["EG204"] in text


@pytest.mark.parametrize(
    ("source", "cause"),
    [
        ('const end = "</SCRIPT>";', "cannot embed"),
        ("export let changing = 1;", "cannot embed"),
        ('import main from "./main.js";', "cannot embed"),
        ('await import("./main.js");', "cannot embed"),
        ('import { a } from "./offline.js";', "imports itself"),
    ],
)
def test_a_module_that_would_not_work_in_the_file_is_refused(tmp_path, source, cause):
    (tmp_path / viewer.ENTRY).parent.mkdir(parents=True)
    (tmp_path / viewer.ENTRY).write_text(source)
    with pytest.raises(ValueError, match=cause):
        viewer.build(tmp_path)
