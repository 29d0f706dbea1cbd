"""Opens the audit log of a sidecar, and connects it to peers, witnesses and sinks."""
