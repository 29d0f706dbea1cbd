"""The command `epochgate explain`."""
