"""What each role does as a process: its start, ports, signals and state folder."""
