"""The first lines of each report about an audit log."""

from sidecar.cli.policy.replay import flip_report
from sidecar.policy.replay.flips import Flips


def test_the_report_says_how_many_decisions_were_left_out_and_why(capsys):
    flips = Flips()
    flips.records, flips.decisions, flips.other_services = 5000, 2, 1200
    flip_report.show_logs([], flips)
    assert capsys.readouterr().out == "5,000 records, 2 decisions, 1,200 of other services\n"
