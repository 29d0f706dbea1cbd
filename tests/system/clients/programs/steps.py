"""Do the steps that the test names on standard input. conversation.py describes the lines."""

import sys
from importlib.metadata import version

URL = sys.argv[1]


class ReportedError(Exception):
    """A failure that a client does not raise itself. The arguments are its kind and its text."""


def say(*fields):
    print(*(" ".join(str(field).split()) for field in fields), sep="\t", flush=True)


def say_error(error):
    if isinstance(error, ReportedError):
        say("error", *error.args)
    else:
        say("error", type(error).__name__, error)


def messages(word):
    return [{"role": "user", "content": word}]


def _joined(pieces):
    text = ""
    for piece in pieces:
        say("piece")
        text += piece
    return text


def follow(package, *, call, stream, forbidden, own_version=None):
    """Answer each step. `call` returns a text, and `stream` gets a word and yields texts."""
    say("version", own_version or version(package))
    for line in sys.stdin:
        step = line.strip()
        try:
            if step in ("stream", "endless"):
                say("answer", _joined(stream(step)))
            else:
                say("answer", {"call": call, "forbidden": forbidden}[step]())
        except Exception as error:
            say_error(error)
