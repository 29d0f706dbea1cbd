"""`epochgate inject`: add the gate to the pods in Kubernetes manifests."""
