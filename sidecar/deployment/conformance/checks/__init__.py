"""The checks of `epochgate conformance`, one file for each subject."""
