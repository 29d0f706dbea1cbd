"""How reports reach the authority: the keys that a sidecar writes, and its leaves in beats."""
