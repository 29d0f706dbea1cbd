"""The runbooks of incidents, in one module for each area.

Each module has a tuple of runbooks named `INCIDENTS`. `catalog.py` finds the modules by itself.
"""
