"""Reports for auditors: what the audit logs and the records of the authorities show together."""
