"""`epochgate peers`: manage the accounts of the Redis peers."""
