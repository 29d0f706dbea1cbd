"""The context: a folder `.epochgate/` from which commands take keys, trust document and peers."""
