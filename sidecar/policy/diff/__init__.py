"""Policies as text, and the differences between two policies with their effects."""
