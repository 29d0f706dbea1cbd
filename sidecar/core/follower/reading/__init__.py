"""What a sidecar asks its peers for, and when: rounds, short beats and order checks."""
