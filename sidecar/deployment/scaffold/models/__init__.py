"""Ask a service for its models, and write them into a route table."""
