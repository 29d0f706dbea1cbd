"""Generate the Grafana dashboards in deploy/grafana/dashboards/. `make docs` writes them.

A dashboard is a list of rows, and the panels of a row share its width. In a query, `$S` stands for
the label matchers of the dashboard's variables, and `$R` for the range of a rate.
"""

import json

from tests.support.paths import ROOT

FOLDER = ROOT / "deploy" / "grafana" / "dashboards"
SOURCE = {"type": "prometheus", "uid": "${datasource}"}
COLUMNS = 24
HEIGHTS = {"stat": 4, "table": 7, "state-timeline": 6, "timeseries": 8}
POD_LINK = (
    "/d/epochgate-pod?${datasource:queryparam}&${__url_time_range}"
    "&var-job=${__data.fields.job}&var-instance=${__data.fields.instance}"
)
DAY_S = 86400


def _steps(base, **colors):
    """Return thresholds: the color `base`, and other colors from their values on."""
    above = sorted((value, color) for color, value in colors.items())
    steps = [{"color": color, "value": value} for value, color in [(None, base), *above]]
    return {"mode": "absolute", "steps": steps}


NEUTRAL, BAD, DOUBTFUL = _steps("text"), _steps("green", red=1), _steps("green", orange=1)


def _panel(kind, title, about, targets, defaults, options):
    return {
        "type": kind, "title": title, "description": about, "datasource": SOURCE,
        "targets": [
            {"refId": chr(ord("A") + index), "datasource": SOURCE, **target}
            for index, target in enumerate(targets)
        ],
        "fieldConfig": {"defaults": defaults, "overrides": []},
        "options": options,
    }  # fmt: skip


def stat(title, about, query, unit="none", colors=NEUTRAL, *, label=""):
    """Return a panel with one number, or with the value of a label."""
    target = {"expr": query, "instant": True, "range": False, "legendFormat": label or title}
    options = {
        "reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "value", "graphMode": "none",
        "textMode": "name" if label else "value",
    }  # fmt: skip
    defaults = {"unit": unit, "thresholds": colors, "color": {"mode": "thresholds"}}
    return _panel("stat", title, about, [target], defaults, options)


def graph(title, about, unit, queries, *, signed=False, empty="No data"):
    """Return a graph; `queries` maps each legend to its query."""
    targets = [{"expr": query, "legendFormat": legend} for legend, query in queries.items()]
    defaults = {"unit": unit, "noValue": empty, **({} if signed else {"min": 0})}
    defaults |= {"color": {"mode": "palette-classic"}, "custom": {"fillOpacity": 10}}
    options = {
        "legend": {"showLegend": True, "displayMode": "list", "placement": "bottom", "calcs": []},
        "tooltip": {"mode": "multi", "sort": "desc"},
    }
    return _panel("timeseries", title, about, targets, defaults, options)


def timeline(title, about, legend, query, words=("failing", "ok")):
    """Return one bar for each series, which is red at 0 and green at 1."""
    names = {
        str(value): {"text": word, "color": color, "index": value}
        for value, (word, color) in enumerate(zip(words, ("red", "green"), strict=True))
    }
    defaults = {"mappings": [{"type": "value", "options": names}], "color": {"mode": "fixed"}}
    targets = [{"expr": query, "legendFormat": legend}]
    return _panel("state-timeline", title, about, targets, defaults, {"showValue": "auto"})


def table(title, about, query, value="", unit="none", *, pods=False):
    """Return a table of labels, with the values in the column `value` if that is given."""
    target = {"expr": query, "instant": True, "range": False, "format": "table"}
    panel = _panel("table", title, about, [target], {"noValue": "None"}, {"showHeader": True})
    columns = {"excludeByName": {"Time": True, "Value": not value}}
    overrides = panel["fieldConfig"]["overrides"]
    if value:
        columns["renameByName"] = {"Value": value}
        overrides.append(_override(value, "unit", unit))
    if pods:
        overrides.append(_override("instance", "links", [{"title": "Show pod", "url": POD_LINK}]))
    return panel | {"transformations": [{"id": "organize", "options": columns}]}


def _override(column, setting, value):
    matcher = {"id": "byName", "options": column}
    return {"matcher": matcher, "properties": [{"id": setting, "value": value}]}


def rate(metric, by="", matchers=""):
    grouping = f" by ({by}) " if by else ""
    return f"sum{grouping}(rate(epochgate_{metric}{{$S{matchers and ', '}{matchers}}}[$R]))"


def quantiles(metric):
    buckets = rate(f"{metric}_seconds_bucket", "le")
    return {f"p{share}": f"histogram_quantile({share / 100}, {buckets})" for share in (50, 99)}


def worst(query, function="topk"):
    """Return the ten worst series at each time, so that a large fleet stays readable."""
    return f"{function}(10, {query})"


ALERTS = table(
    "Firing alerts", "`epochgate explain ALERT` prints the runbook.",
    'count by (alertname, severity) (ALERTS{$S, alertname=~"Epochgate.*", alertstate="firing"})',
    "count",
)  # fmt: skip
REQUESTS = graph(
    "Requests", "Requests that have ended, by their result.", "reqps",
    {"{{result}}": rate("requests_total", "result")},
)  # fmt: skip
DENIALS = graph(
    "Denials by reason",
    "`epochgate explain CODE` explains a reason. `observe` and `mirror` count requests that would "
    "have been denied.", "reqps",
    {"{{decision}} {{reason}}":
     rate("decisions_total", "decision, reason", 'reason!="none"') + " > 0"},
    empty="No denials",
)  # fmt: skip
OVERHEAD = graph(
    "Time in the gate", "Time from the decision until the request is sent to the service.", "s",
    quantiles("overhead"),
)  # fmt: skip
EXPIRY = "min by (kind, name) (epochgate_expiry_timestamp_seconds{$S}) - time()"
CLOSED = 'epochgate_gate_state{$S, state!~"running|draining"}'

# fmt: off
FLEET = [
    [stat("Open gates", "Sidecars that forward requests.",
          'sum(epochgate_gate_state{$S, state="running"})', colors=_steps("red", green=1)),
     stat("Closed gates", "Sidecars that deny all requests.", f"sum({CLOSED})", colors=BAD),
     stat("Denied", "Share of the requests that the gates deny.",
          rate("decisions_total", "", 'decision="deny"') + " / ("
          + rate("decisions_total", "", 'decision=~"permit|observe|deny"') + " > 0)",
          "percentunit", _steps("green", orange=0.05)),
     stat("Halts", "Signed halts in force.",
          "max(sum without (scope) (epochgate_halts_active{$S}))", colors=DOUBTFUL),
     stat("Epoch", "Newest epoch that a sidecar uses.", "max(epochgate_epoch_number{$S})"),
     stat("Next expiry", "Time until something expires that the fleet needs.",
          "min(epochgate_expiry_timestamp_seconds{$S} and epochgate_expiry_required{$S} == 1) "
          "- time()", "s", _steps("red", orange=DAY_S, green=7 * DAY_S))],
    [ALERTS,
     table("Sidecars that deny all requests", "Select an instance to see its pod.",
           f"max by (job, instance, state) ({CLOSED} == 1)", pods=True),
     table("Holds", "A hold closes the gate even if the sidecar has a lease.",
           "max by (job, instance, reason) (epochgate_gate_hold{$S})", pods=True)],
    [REQUESTS, DENIALS, OVERHEAD],
    [graph("Sidecars by state", "Number of sidecars in each state.", "none",
           {"{{state}}": "sum by (state) (epochgate_gate_state{$S})"}),
     graph("Sidecars by epoch", "After a rollout, only one line should be left.", "none",
           {"epoch {{epoch}}": 'count_values("epoch", epochgate_epoch_number{$S})'}),
     graph("Shortest leases", "A gate closes when its line reaches 0.", "s",
           {"{{instance}}": worst("epochgate_lease_remaining_seconds{$S}", "bottomk")})],
    [table("Policies", "Number of sidecars that use each policy.",
           "count by (name, digest, mode) (epochgate_policy_info{$S})", "sidecars"),
     table("What expires", "Epochs, trust documents, keys and certificates.", EXPIRY, "left", "s")],
]

POD = [
    [stat("State", "The sidecar forwards requests in the state `running`.",
          "epochgate_gate_state{$S} == 1", label="{{state}}"),
     stat("Lease", "Time until the gate closes if no further beat arrives.",
          "epochgate_lease_remaining_seconds{$S}", "s", _steps("red", green=0.001)),
     stat("Epoch", "Number of the current epoch.", "epochgate_epoch_number{$S}"),
     stat("Policy", "Name and mode of the policy.", "epochgate_policy_info{$S}",
          label="{{name}} ({{mode}})"),
     stat("Late writes", "Requests sent after the lease had expired, since the start.",
          "epochgate_late_writes_total{$S}", colors=DOUBTFUL),
     stat("Version", "Version of Epochgate.", "epochgate_build_info{$S}", label="{{version}}")],
    [timeline("Checks of the gate", "The gate is open while all eight checks pass.",
              "{{number}} {{name}}", "epochgate_validation{$S}") | {"height": 8}],
    [REQUESTS, DENIALS,
     graph("Holds", "A hold closes the gate even if the sidecar has a lease.", "none",
           {"{{reason}}": "epochgate_gate_hold{$S}"}, empty="No holds")],
    [OVERHEAD,
     graph("Time to first byte", "Includes the time that the service takes.", "s",
           quantiles("first_byte")),
     graph("Connections and requests", "Open client connections, and requests in progress.", "none",
           {"connections": "epochgate_downstream_connections{$S}",
            "requests": "epochgate_inflight_requests{$S}"})],
    [graph("Lease", "The gate closes when the line reaches 0.", "s",
           {"remaining": "epochgate_lease_remaining_seconds{$S}"}),
     timeline("Peers", "Whether the last reply of each peer was valid.", "{{peer}}",
              "epochgate_peer_up{$S}"),
     graph("Clock offset", "Positive if this sidecar is ahead of the authorities.", "s",
           {"offset": "epochgate_clock_offset_seconds{$S}",
            "limit": "epochgate_clock_offset_limit_seconds{$S}",
            "negative limit": "-epochgate_clock_offset_limit_seconds{$S}"}, signed=True)],
    [graph("CPU", "Includes workers. 100% is one core.", "percentunit",
           {"CPU": "rate(process_cpu_seconds_total{$S}[$R])"}),
     graph("Memory", "Resident memory, including that of workers.", "bytes",
           {"memory": "process_resident_memory_bytes{$S}"}),
     graph("Workers", "1 while a worker forwards requests.", "none",
           {"worker {{worker}}": "epochgate_worker_running{$S}"}, empty="No worker processes")],
]

AUTHORITIES = [
    [stat("Authorities that sign", "As seen by the sidecar that sees the fewest.",
          "min(sum without (authority) (epochgate_authority_up{$S}))",
          colors=_steps("red", orange=1, green=2)),
     stat("Spare peers", "Peers that may still fail, for the sidecar that has the fewest.",
          "min(sum without (peer) (epochgate_peer_up{$S}) - epochgate_quorum_required{$S})",
          colors=_steps("red", orange=0, green=1)),
     stat("Sidecars that report", "Sidecars whose reports the latest beat acknowledges.",
          "max(epochgate_authority_fleet_size{$S})"),
     stat("Sidecars behind", "Sidecars with an old epoch or trust document.",
          "max(epochgate_authority_fleet_diverged{$S})", colors=DOUBTFUL),
     stat("Epoch", "Epoch in the latest beat.", "max(epochgate_authority_epoch_number{$S})"),
     stat("Trust document", "Newest version that an authority uses.",
          "max(epochgate_authority_trust_version{$S})")],
    [timeline("Authorities", "Whether any sidecar gets new beats with each key.", "{{authority}}",
              "max by (authority) (epochgate_authority_up{$S})", ("silent", "signs")),
     table("Conditions", "The log of the authority says what to do about each condition.",
           'max by (instance, condition) (epochgate_authority_condition{$S, condition!~'
           '".*-adopted|halts-changed"})')],
    [graph("Beats", "Beats per second that enough peers have stored.", "ops",
           {"{{instance}}": rate("authority_beats_committed_total", "instance")}),
     graph("Peers that stored the latest beat", "A beat needs the write quorum.", "none",
           {"{{instance}}": "epochgate_authority_beat_acks{$S}"}),
     graph("Clock offsets", "Median offset of the sidecars from each authority. It is positive if "
           "the authority is behind.", "s",
           {"{{authority}}":
            "quantile by (authority) "
            '(0.5, epochgate_authority_clock_offset_seconds{$S, authority!=""})'},
           signed=True)],
    [graph("Peers", "Share of the sidecars that get valid replies from each peer.", "percentunit",
           {"{{peer}}": "avg by (peer) (epochgate_peer_up{$S})"}),
     graph("Time to read all peers", "Measured by the sidecars.", "s",
           quantiles("round_duration"))],
    [graph("Failed reads of sidecars", "By peer, and by failure or reason code.", "ops",
           {"{{peer}} {{result}}":
            rate("peer_reads_total", "peer, result", 'result!="ok"') + " > 0"},
           empty="No failures"),
     graph("Failed reads and writes of authorities", "By peer, and by kind of failure.", "ops",
           {"{{peer}} {{kind}}": rate("authority_peer_failures_total", "peer, kind") + " > 0"},
           empty="No failures")],
]

CHECKPOINT = "epochgate_audit_last_checkpoint_timestamp_seconds{$S}"
AUDIT = [
    [stat("Full logs", "Logs that have no space, so that requests are denied.",
          "sum(epochgate_audit_full_logs{$S})", colors=BAD),
     stat("Logs low on space", "Logs that have used 80% of their budget or disk.",
          "sum(epochgate_audit_low_space_logs{$S})", colors=DOUBTFUL),
     stat("Fullest log", "Used share of `audit.diskBudget`; 0 without a budget.",
          "max(epochgate_audit_budget_used_ratio{$S})", "percentunit",
          _steps("green", orange=0.8, red=1)),
     stat("Space lasts", "Time until the first log is full at the present rate, unless it is "
          "pruned early. Ten years mean never.",
          "min(epochgate_audit_budget_left_seconds{$S})", "s"),
     stat("Slowest sink", "How long the oldest unsent record has been waiting.",
          "max(epochgate_sink_lag_seconds{$S})", "s", _steps("green", orange=60)),
     stat("Records missing in sinks", "Records that a sink will never store, since the start.",
          "sum(epochgate_sink_dropped_records_total{$S})", colors=BAD)],
    [graph("Used budget", "The fullest logs. A log that can be pruned stays below 80%.",
           "percentunit", {"{{instance}}": worst("epochgate_audit_budget_used_ratio{$S}")}),
     graph("Disk space", "The largest logs.", "bytes",
           {"{{instance}}": worst("epochgate_audit_disk_bytes{$S}")}),
     graph("Records", "Denials are only counted beyond their share of a log's space.", "ops",
           {"written": rate("audit_records_total"),
            "denials that were only counted": rate("audit_counted_denials_total")})],
    [graph("Wait for a checkpoint", "Age of the oldest record that no signed checkpoint covers.",
           "s", {"{{instance}}": worst(f"clamp_min(timestamp({CHECKPOINT}) - {CHECKPOINT}, 0)")}),
     graph("Backlog", "Records that are written but not yet in the Merkle tree.", "none",
           {"{{instance}}": worst("epochgate_audit_backlog_records{$S}")}),
     graph("Time to flush", "Time to flush the log to the disk.", "s",
           quantiles("audit_sync_duration"))],
    [graph("Delay of sinks", "A required sink closes the gate at its `maxLag`.", "s",
           {"{{sink}}": "max by (sink) (epochgate_sink_lag_seconds{$S})"}, empty="No sinks"),
     graph("Records sent to sinks", "Records that each sink has acknowledged.", "ops",
           {"{{sink}}": rate("sink_records_total", "sink")}, empty="No sinks"),
     graph("Failures of sinks", "Failed attempts to send records.", "ops",
           {"{{sink}}": rate("sink_failures_total", "sink")}, empty="No sinks")],
]
# fmt: on


def _variable(label, series, *, several):
    query = f"label_values({series}, {label})"
    every = {"allValue": ".*", "current": {"text": "All", "value": "$__all"}} if several else {}
    return {
        "type": "query", "name": label, "label": label.title(), "datasource": SOURCE,
        "query": query, "refresh": 2, "sort": 1, "multi": several, "includeAll": several, **every,
    }  # fmt: skip


def _lay_out(rows, matchers):
    panels, top = [], 0
    for row in rows:
        height = max(panel.get("height", HEIGHTS[panel["type"]]) for panel in row)
        edges = [COLUMNS * index // len(row) for index in range(len(row) + 1)]
        for panel, left, right in zip(row, edges, edges[1:], strict=False):
            text = json.dumps({key: value for key, value in panel.items() if key != "height"})
            text = text.replace("$S", json.dumps(matchers)[1:-1]).replace("$R", "$__rate_interval")
            place = {"x": left, "y": top, "w": right - left, "h": height}
            panels.append({"id": len(panels) + 1, **json.loads(text), "gridPos": place})
        top += height
    return panels


def dashboard(name, title, rows):
    """Return a dashboard in Grafana's JSON model."""
    variables = [
        {"type": "datasource", "name": "datasource", "label": "Data source", "query": "prometheus"},
        # Sidecars and authorities both have this metric.
        _variable("job", "epochgate_port_invalid_requests_total", several=True),
    ]
    matchers = 'job=~"$job"'
    if name in ("pod", "audit"):
        series = 'epochgate_build_info{job=~"$job"}'
        variables.append(_variable("instance", series, several=name == "audit"))
        matchers += ', instance=~"$instance"' if name == "audit" else ', instance="$instance"'
    others = {
        "type": "dashboards", "title": "Epochgate", "tags": ["epochgate"], "keepTime": True,
        "includeVars": False, "asDropdown": False, "targetBlank": False, "icon": "", "tooltip": "",
    }  # fmt: skip
    return {
        "uid": f"epochgate-{name}", "title": f"Epochgate / {title}", "tags": ["epochgate"],
        "schemaVersion": 39, "graphTooltip": 1, "refresh": "30s",
        "time": {"from": "now-1h", "to": "now"}, "links": [others],
        "templating": {"list": variables}, "panels": _lay_out(rows, matchers),
    }  # fmt: skip


def wanted():
    """Return the text of each dashboard by its path."""
    dashboards = {
        "fleet": ("Fleet", FLEET), "pod": ("Pod", POD), "audit": ("Audit", AUDIT),
        "authorities": ("Authorities and peers", AUTHORITIES),
    }  # fmt: skip
    return {
        FOLDER / f"{name}.json": json.dumps(dashboard(name, *content), indent=2) + "\n"
        for name, content in dashboards.items()
    }
