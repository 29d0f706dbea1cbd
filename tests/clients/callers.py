"""The clients that `make clients` runs."""

ENTRIES = ()
