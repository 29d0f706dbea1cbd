"""`epochgate check`: whether a deployment works, and what to do if it does not."""
