"""The servers and proxies that `make clients` runs."""

ENTRIES = ()
