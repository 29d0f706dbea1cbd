"""The forms in which people write values, YAML and PEM files."""
