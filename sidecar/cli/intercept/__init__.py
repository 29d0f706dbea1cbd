"""The commands of `epochgate intercept`."""
