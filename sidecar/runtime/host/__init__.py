"""One module for each effect on this machine, such as the clock, files, keys and randomness."""
