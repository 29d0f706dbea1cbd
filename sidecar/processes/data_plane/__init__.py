"""The servers and listening sockets of a sidecar, with one process or with workers."""
