"""Stand-ins for the CRDs of the Prometheus operator, with the few fields that the chart may use.

The API server refuses all other fields. Look a field up in the operator's API before you add it.
"""

TEXT = {"type": "string"}
TEXTS = {"type": "object", "additionalProperties": TEXT}


def record(**properties):
    return {"type": "object", "properties": properties}


def listing(items):
    return {"type": "array", "items": items}


SELECTOR = record(matchLabels=TEXTS, matchExpressions=listing(record(key=TEXT, operator=TEXT)))
RELABELING = record(
    action=TEXT, sourceLabels=listing(TEXT), separator=TEXT, targetLabel=TEXT, regex=TEXT,
    replacement=TEXT,
)  # fmt: skip
ENDPOINTS = listing(record(port=TEXT, interval=TEXT, relabelings=listing(RELABELING)))
RULE = record(alert=TEXT, expr=TEXT, labels=TEXTS, annotations=TEXTS, **{"for": TEXT})
SPECS = {
    "ServiceMonitor": record(jobLabel=TEXT, selector=SELECTOR, endpoints=ENDPOINTS),
    "PodMonitor": record(
        selector=SELECTOR,
        namespaceSelector=record(any={"type": "boolean"}),
        podMetricsEndpoints=ENDPOINTS,
    ),
    "PrometheusRule": record(groups=listing(record(name=TEXT, rules=listing(RULE)))),
}


def definitions():
    for kind, spec in SPECS.items():
        plural = f"{kind.lower()}s"
        version = {"name": "v1", "served": True, "storage": True}
        yield {
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.monitoring.coreos.com"},
            "spec": {
                "group": "monitoring.coreos.com",
                "scope": "Namespaced",
                "names": {"kind": kind, "plural": plural},
                "versions": [version | {"schema": {"openAPIV3Schema": record(spec=spec)}}],
            },
        }
