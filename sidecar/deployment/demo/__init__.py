"""The command `epochgate demo`."""
