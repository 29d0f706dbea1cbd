"""What closes the gate although it may have a lease."""
