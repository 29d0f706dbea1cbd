"""Digests of the code, the configuration and the files that this process uses."""
