"""Names the authority, the peer or the clock that keeps a sidecar from renewing its lease."""
