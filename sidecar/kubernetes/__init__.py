"""Puts the gate into pods, and checks the objects of a cluster."""
