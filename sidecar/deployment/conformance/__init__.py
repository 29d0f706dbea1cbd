"""The checks of `epochgate conformance`, and the deployment that they test."""
