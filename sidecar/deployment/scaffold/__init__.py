"""Create the files of a new deployment, for `epochgate up` and `epochgate init`."""
