"""Connections to upstreams: how they are opened, reused and closed."""
