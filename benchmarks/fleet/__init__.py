"""`python -m benchmarks fleet`: what a waiting gate costs, in fleets of every size."""
