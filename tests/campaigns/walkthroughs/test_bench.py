"""Beside `epochgate up`, `epochgate bench` finds both addresses, the metrics and the real rate."""

import json
import re


def test_it_needs_no_address_and_does_not_count_its_own_requests(isolated):
    isolated.serve_chat(8000)
    _, output = isolated.start("env EPOCHGATE_WORKERS=2 epochgate up 8000", "The gate is open")
    assert "\n  epochgate bench\n" in output
    isolated.run("curl -s 'http://127.0.0.1:17001/{v1/models,denied}?[1-600]'")

    def busiest():
        stats = isolated.run("epochgate audit stats -o json 2>/dev/null")
        return json.loads(stats)["busiest_minute"]

    before = busiest()
    assert 300 <= before["requests"] <= 600  # a new minute may have begun in between
    table = isolated.run("epochgate bench --tokens 3 --turn 300ms --pairs 9")
    assert re.search(r"direct +http://127.0.0.1:8000 +upstream of the signed route", table)
    assert re.search(rf"{round(before['per_s'], 2):g} requests/s +busiest minute", table)
    assert "between tokens, p95" in table
    assert "CPU of the gate" in table
    assert int(re.search(r"memory of the gate +(\d+)", table)[1]) > 100  # three processes
    assert busiest() == before
    isolated.run("epochgate halt --reason test")
    assert "explain EG901" in isolated.attempt("epochgate bench --tokens 3")[1]
