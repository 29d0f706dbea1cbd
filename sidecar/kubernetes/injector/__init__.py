"""Adds the gate to Kubernetes pods: the rules, and the admission webhook that applies them."""
