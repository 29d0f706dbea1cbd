"""The fleet and the steps of `epochgate demo`."""
