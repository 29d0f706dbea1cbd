"""The folder of a report: the names of its files, their digests, and how it is filled."""
