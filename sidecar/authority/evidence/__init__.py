"""What an authority leaves for auditors, and how it is read and verified."""
