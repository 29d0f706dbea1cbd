"""Judge the sidecars and authorities of a fleet, for the commands and for the console."""
