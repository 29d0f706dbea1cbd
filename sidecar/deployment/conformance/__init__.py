"""The command `epochgate conformance`, and the deployment that it tests."""
