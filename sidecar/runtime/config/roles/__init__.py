"""The configurations of processes other than sidecars and authorities."""
