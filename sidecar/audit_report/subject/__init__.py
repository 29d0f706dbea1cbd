"""The section that lists the requests of one person."""
