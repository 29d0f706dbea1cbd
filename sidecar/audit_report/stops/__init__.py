"""Section 4 of the report: halts, drills and quarantines, and what they did in each log."""
