"""The report about one person."""
