"""The parts of `verifier.py`."""
