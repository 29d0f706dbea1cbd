"""Each destination gets text that it shows and doesn't obey; ordinary text stays as it is."""

import json
import unicodedata

import pytest

from sidecar.core import escape

ORDINARY = [
    "Müller, naïve, ½ €", "Привет", "日本語　全角", "שלום", "مرحبا ٱللَّهِ ۝", "می‌خواهم", "क्‍ष", "ไทย",
    "葛\U000e0100", "👩‍💻 🏳️‍🌈", r"C:\temp\new",
]  # fmt: skip


@pytest.mark.parametrize("text", ORDINARY)
def test_ordinary_text_of_any_language_stays(text):
    assert escape.terminal_line(text) == text
    assert escape.terminal_document(text) == text
    assert json.dumps(text, ensure_ascii=False) == escape.json_text(text)


def test_every_control_character_of_unicode_is_escaped():
    """All but two joiners, signs that are drawn around digits, and hieroglyphs' positions."""
    drawn = {
        *range(0x600, 0x606), 0x6DD, 0x70F, 0x890, 0x891, 0x8E2, 0x200C, 0x200D, 0x110BD, 0x110CD,
        *range(0x13430, 0x13440),
    }  # fmt: skip
    for code in range(0x110000):
        char = chr(code)
        if unicodedata.category(char) in ("Cc", "Cf", "Cs", "Zl", "Zp") and code not in drawn:
            assert escape.terminal_line(char).isascii(), hex(code)
            assert escape.terminal_line(char).isprintable(), hex(code)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("\x1b[2J", r"\x1b[2J"), ("a\nerror: b\t\r", r"a\nerror: b\t\r"), ("\x9b2J", r"\x9b2J"),
        ("\u202egnp.exe", r"\u202egnp.exe"), ("\udcff", r"\udcff"), ("\x7f", r"\x7f"),
    ],
)  # fmt: skip
def test_a_terminal_gets_backslash_escapes(text, shown):
    assert escape.terminal_line(text) == shown


def test_a_document_keeps_its_lines_but_no_carriage_return():
    assert escape.terminal_document("a:\n\tb\r\x1b") == "a:\n\tb\\r\\x1b"


@pytest.mark.parametrize("char", ["\x1b", "\x7f", "\x9b", "\u202e", "\U000e0041", "\udc80"])
def test_json_gets_escapes_that_mean_the_same(char):
    made = escape.json_text({"name": char}, indent=2)
    assert r"\u" in made
    assert char not in made
    assert json.loads(made) == {"name": char}


def test_a_record_with_raw_characters_is_escaped_and_means_the_same():
    raw = '{"path":"/é\x9b\u202e"}'
    assert escape.json_document(raw) == r'{"path":"/é\u009b\u202e"}'


def test_a_log_line_is_one_line_of_ascii():
    made = escape.log_line({"event": "x", "why": "é\n\x9b\u202e", "where": object})
    assert made.isascii()
    assert made.isprintable()
    assert json.loads(made)["why"] == "é\n\x9b\u202e"


def test_headers_and_records_get_printable_ascii():
    assert escape.ascii_text("é\r\nx: y\x7f") == r"\xe9\r\nx: y\x7f"


def test_nftables_gets_one_quoted_string():
    assert escape.nftables_string('a" drop; \\\n{é') == '"a? drop; ??{?"'


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("to 'redis://u:a/b@c@peer/0': refused", "to 'redis://u:***@peer/0': refused"),
        ("http:/u:secret@proxy is no folder", "http:/u:***@proxy is no folder"),
        ("u:secret@peer:6379", "u:***@peer:6379"),
        ("redis://viewer@peer:6379", "redis://viewer@peer:6379"),
        ("image gate:1@sha256:00ab", "image gate:1@sha256:00ab"),
        ("by oncall:ann@example.com", "by oncall:ann@example.com"),
    ],
)
def test_only_the_password_of_a_url_is_hidden(text, shown):
    assert escape.without_passwords(text) == shown
