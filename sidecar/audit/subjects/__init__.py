"""The digests that replace callers and tenants in records, and the keys that they are made with."""
