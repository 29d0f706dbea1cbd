"""Checks of Kubernetes objects: which pods pass without a gate, and which are refused."""
