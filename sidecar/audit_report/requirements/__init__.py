"""Section 7 of a report: which requirements of EG-PROTOCOL-001 this installation meets."""
