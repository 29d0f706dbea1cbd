"""Section 3 of a report: how many requests were permitted and denied, and how they ended."""
