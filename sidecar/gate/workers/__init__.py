"""A sidecar with several processes: one follows the peers, and workers carry the traffic."""
