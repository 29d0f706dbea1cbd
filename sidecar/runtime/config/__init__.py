"""Read the configuration of a process from a YAML file and `EPOCHGATE_*` variables.

`sections` has the typed values that the rest of the program receives, and `keys` lists all keys
with their units and ranges.
"""
