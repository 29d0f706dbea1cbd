"""Texts that an attacker would put into a field, and the check that a page kept them as text.

The markup creates elements with the attribute `data-injected`, which no page has. The fixture
`page` looks for them after each test.
"""

# Ends an attribute, a text area and a script, and then adds elements that would run and load.
MARKUP = (
    "\"'></textarea></script><img data-injected src=//evil.invalid/x onerror=alert(1)>"
    "<svg data-injected onload=alert(2)>&amp;{{7*7}}"
)
SCRIPT_URL = "javascript:alert(3)"
SHELL = "'; touch injected #$(id)`id`"
CONTROLS = "\x1b[2J\x9b\u202etxt.exe\u200b\u2028\r\nforged"
# What a page shows instead of the start of CONTROLS; see `visible` in lib/dom.js.
CONTROLS_SHOWN = r"\u001b[2J\u009b\u202etxt.exe\u200b\u2028\u000d"
LONG_WORD = "W" * 250  # cannot be broken at a space, so it could widen the page

# For free text, such as the reason of a halt. It has fewer than 512 characters.
TEXT = f"{MARKUP} {SHELL} {CONTROLS} {LONG_WORD}"
# For the value of a header, and the name of a model or tenant: printable ASCII without commas.
HEADER = f"{MARKUP} {SHELL}"
# For a path in a policy. A sidecar refuses a request for it (EG001), and records no path.
PATH = "/v1/\"'><img/data-injected/src=x/onerror=alert(4)>" + LONG_WORD
# For a request whose path is recorded: only the characters that a sidecar accepts there.
RECORDED_PATH = "/v1/'onfocus=alert(5)'&lt;img%20data-injected&gt;%3Cb%3E$(id)" + LONG_WORD
# Valid names of services and rules that are also properties of every JavaScript object.
NAMES = ("constructor", "prototype", "length")


def injected(page):
    """Return the elements of a page that hostile text has created, and links that run scripts."""
    return page.evaluate(
        """() => [...document.querySelectorAll('[data-injected], [href^="javascript:" i]')]
            .map((element) => element.outerHTML)"""
    )
