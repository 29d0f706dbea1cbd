"""Metrics, log lines, and the status port. Nothing here takes part in a decision.

`observer.py` turns events into metrics (`metrics.py`) and log lines (`logs.py`). `status_port.py`
serves the metrics, the probes and the current state.
"""
