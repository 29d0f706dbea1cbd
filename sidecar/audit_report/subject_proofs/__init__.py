"""Finds and proves the records of one person, and builds the report about this person."""
