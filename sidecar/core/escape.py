"""Escape text for its destination: terminal, JSON, log line, header or nftables.

Names, reasons and messages come from files, peers, servers and clients. Their control characters
could clear a terminal, forge a line of a log, or reverse the order of the letters on the screen.
There is one function for each destination, and all text of others has to pass the one for its own.
Letters of every human language are printed as they are, including the joiners that Persian, Hindi
and emoji need.

Sources: ECMA-48 (C0 and C1 controls); Unicode Standard Annex #9 (bidirectional formatting).
"""

import json
import re

_FORMAT_CONTROLS = (
    "\x7f-\x9f"  # DEL and C1: U+009B begins a command to the terminal, as ESC [ does
    "\xad\u061c\u180e\u200b\u200e\u200f"  # soft hyphen, direction marks, zero width space
    "\u2028-\u202e\u2060-\u206f"  # line separators, embedding, override and isolation of directions
    "\ufeff\ufff9-\ufffb\ud800-\udfff"  # byte order mark, annotations, surrogates
    "\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e007f"  # shorthand, music, tags
)
_CONTROLS = re.compile(f"[\x00-\x1f{_FORMAT_CONTROLS}]")
_CONTROLS_IN_DOCUMENT = re.compile(f"[\x00-\x08\x0b-\x1f{_FORMAT_CONTROLS}]")  # not tab, newline
_WORD = re.compile(r'[^\s"]+')
_HOST_AND_PORT = re.compile(r"[\w.-]+:\d{1,5}\b")  # not the digest of an image
_NOT_IN_NFTABLES = re.compile(r"[^ !#-\[\]-~]")  # not printable ASCII, quotation mark or backslash


def terminal_line(text: str) -> str:
    r"""Return text for one line of a terminal; a newline becomes `\n`, ESC becomes `\x1b`."""
    return _CONTROLS.sub(_backslash, text)


def terminal_document(text: str) -> str:
    """Return text of several lines for a terminal: tabs and newlines stay."""
    return _CONTROLS_IN_DOCUMENT.sub(_backslash, text)


def json_text(value: object, indent: int | None = None) -> str:
    r"""Return a value as JSON that is safe to print; its control characters become `\u` escapes."""
    return json_document(json.dumps(value, indent=indent, ensure_ascii=False, default=str))


def json_document(text: str) -> str:
    r"""Return JSON text with its control characters as `\u` escapes, which mean the same."""
    return _CONTROLS_IN_DOCUMENT.sub(_json_escape, text)


def log_line(fields: dict[str, object]) -> str:
    """Return the fields of a log event as one line of JSON in ASCII."""
    return json.dumps(fields, ensure_ascii=True, default=str)


def ascii_text(text: str) -> str:
    r"""Return text as printable ASCII, for headers, audit records and messages about a server."""
    return text.encode("unicode_escape").decode("ascii")


def nftables_string(text: str) -> str:
    """Return text as a quoted string of nft(8), which knows no escapes: `?` replaces the rest."""
    return '"' + _NOT_IN_NFTABLES.sub("?", text) + '"'


def without_passwords(text: str) -> str:
    """Return a message with `***` in place of the password of each URL in it."""
    return _WORD.sub(_hide_password, text) if "@" in text else text


def _hide_password(word: re.Match[str]) -> str:
    # The last @ counts, because people do not encode the / and the @ in a generated password.
    credentials, _, host = word[0].rpartition("@")
    scheme, slash, rest = credentials.partition(":/")
    user, colon, _ = (rest if slash else credentials).partition(":")
    if not colon or not (slash or _HOST_AND_PORT.match(host)):
        return word[0]
    return f"{scheme + slash if slash else ''}{user}:***@{host}"


def _backslash(found: re.Match[str]) -> str:
    return found[0].encode("unicode_escape").decode("ascii")


def _json_escape(found: re.Match[str]) -> str:
    units = found[0].encode("utf-16-be", "surrogatepass")
    return "".join(f"\\u{units[at : at + 2].hex()}" for at in range(0, len(units), 2))
