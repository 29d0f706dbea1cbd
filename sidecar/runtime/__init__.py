"""What all roles need: configuration, connections to the peers, telemetry and the host."""
