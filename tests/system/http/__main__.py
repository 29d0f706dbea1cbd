"""Run every row once, and write the tables of README.md: `python -m tests.system.http`."""

import asyncio

from tests.system.http import readme


def main() -> None:
    text = readme.README.read_text()
    readme.README.write_text(readme.filled(text, asyncio.run(readme.observed())))


if __name__ == "__main__":
    main()
