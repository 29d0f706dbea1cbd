"""Decide requests again outside a sidecar, for test cases, replays and reports."""
