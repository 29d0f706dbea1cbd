"""`epochgate bench`: what the gate adds to the requests of a service."""
