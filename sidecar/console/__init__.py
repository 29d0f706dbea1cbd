"""The web console: five read-only pages, and the JSON routes from which they are drawn."""
