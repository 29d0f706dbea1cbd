"""`epochgate init`: the keys and files of a deployment."""
