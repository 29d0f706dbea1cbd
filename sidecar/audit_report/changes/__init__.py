"""Section 5 of a report: changes of settings and code, and exceptional events."""
