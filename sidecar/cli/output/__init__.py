"""Print tables, JSON and trust documents, for all commands."""
