"""The audit log and its sinks provide each figure that becomes a metric."""

import pytest

from sidecar.audit.sinks.sink import Sink
from sidecar.audit.write.sequencer import Gauges
from sidecar.runtime.telemetry.audit_figures import AuditFigures, SinkFigures


@pytest.mark.parametrize(("protocol", "provider"), [(AuditFigures, Gauges), (SinkFigures, Sink)])
def test_every_figure_is_provided(protocol, provider):
    figures = {name for name in vars(protocol) if not name.startswith("_")} - {"name"}
    assert figures
    assert figures <= {*dir(provider), *provider.__annotations__}
