"""Read YAML manifests of each kind, and make their JSON Schemas."""
