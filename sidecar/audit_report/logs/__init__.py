"""Decides whether the given audit logs are all the logs of a period, with all their records."""
