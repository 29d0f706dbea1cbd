"""Keeps the governance log of an authority in its state folder and on the peers."""
