"""What grows with time: its limits, and how much of each is used."""
