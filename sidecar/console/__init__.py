"""The web console: read-only pages, and the JSON routes from which they are drawn."""

from pathlib import Path

STATIC = Path(__file__).resolve().parent / "static"
