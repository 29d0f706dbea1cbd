"""The formatter behind `epochgate policy fmt`."""
