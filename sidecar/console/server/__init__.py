"""The HTTP server of the console: access, events, files, and what all parts share."""
