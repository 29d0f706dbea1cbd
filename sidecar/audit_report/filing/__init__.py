"""The folder of a report: its files, their digests, and how it is written and checked."""
