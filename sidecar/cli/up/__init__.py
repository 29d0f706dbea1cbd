"""`epochgate up`: a complete gate in front of a service on this machine."""
