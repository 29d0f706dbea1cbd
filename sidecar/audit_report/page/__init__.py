"""Writes a report as one HTML file that people read on a screen or on paper."""
