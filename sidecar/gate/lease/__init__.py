"""Runs the follower against the peers, and stores what it has seen."""
