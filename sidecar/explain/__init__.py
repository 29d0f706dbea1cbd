"""Texts for people, which the commands and the console both show."""
