"""Readers that find named fields in the body of a request while it arrives."""
