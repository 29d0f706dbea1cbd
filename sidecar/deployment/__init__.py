"""Creates, starts and checks deployments, for the commands and for tests."""
