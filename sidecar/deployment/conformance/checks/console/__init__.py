"""Checks that need the web console."""
