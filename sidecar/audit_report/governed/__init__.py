"""The part of a report that says which epochs governed, and whether decisions followed them."""
