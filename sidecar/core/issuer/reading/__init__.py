"""Find and read the reports of a fleet on its peers, within limits that no pod can raise."""
