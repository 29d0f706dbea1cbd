"""Sources of configuration values other than the file: variables and the trust document."""
