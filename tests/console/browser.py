"""Run Chromium with Playwright's sync API, and watch a page for everything that must not happen."""

import shutil
from contextlib import contextmanager
from urllib.parse import urlsplit

from playwright.sync_api import expect, sync_playwright

from tests.console import hostile
from tests.support import programs

WAIT_MS = 30_000  # for anything that a test waits for, on a busy machine
WIDE, NARROW = {"width": 1440, "height": 900}, {"width": 390, "height": 844}
PAGES = ("governance", "health", "lineage", "proof", "demo")
# Playwright already turns off updates and other background requests. The rule for the resolver
# makes sure of it: no name and no address but those of the loopback can be reached.
ARGUMENTS = (
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    "--no-proxy-server",
    "--disable-gpu",
)
_LOCAL_SCHEMES = ("about", "blob", "data", "file")
_REPORT_VIOLATIONS = """addEventListener("securitypolicyviolation", (event) =>
  console.error(`${event.violatedDirective} refuses ${event.blockedURI} ${event.sample}`))"""


@contextmanager
def chromium(*arguments, hosts=()):
    """Run a browser during the block. It resolves the names in `hosts` to the loopback.

    Playwright keeps an event loop running in this thread until the block ends. So `asyncio.run`
    and async tests work again after it, but not inside it.
    """
    # The shell needs less CPU time, because it has no user interface.
    program = shutil.which("chromium-headless-shell") or programs.require("chromium")
    expect.set_options(timeout=WAIT_MS)
    rules = "rules=" + "".join(f"MAP {host} 127.0.0.1, " for host in hosts)
    arguments += tuple(argument.replace("rules=", rules) for argument in ARGUMENTS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=list(arguments))
        try:
            yield browser
        finally:
            browser.close()


@contextmanager
def watched_page(browser, **options):
    """Open a page with empty storage, and fail at the end of the block if it has misbehaved.

    That means: a script error, a violation of the security policy, a dialog, an element that
    hostile text has created, or a request to a server that the test has not opened. A test that
    expects one of these removes it from `page.problems`.

    Args:
        browser: The result of `chromium`.
        options: Options of Playwright's `new_context`, such as `color_scheme` or `timezone_id`.
    """
    defaults = {"viewport": WIDE, "locale": "en-US", "timezone_id": "Europe/Berlin"}
    context = browser.new_context(**{**defaults, **options})
    try:
        context.set_default_timeout(WAIT_MS)
        context.add_init_script(_REPORT_VIOLATIONS)
        page = context.new_page()
        page.problems = _watch(page)
        yield page
        if not page.is_closed():
            page.problems += [f"injected: {element}" for element in hostile.injected(page)]
        assert not page.problems, "\n".join(page.problems)
    finally:
        context.close()


def _watch(page):
    problems, server = [], None

    def on_request(request):
        nonlocal server
        url = urlsplit(request.url)
        if request.is_navigation_request():
            server = url.netloc
        elif url.scheme not in _LOCAL_SCHEMES and url.netloc != server:
            problems.append(f"request to another server: {request.url}")

    def on_message(message):
        # Pages handle failed API requests, but the browser logs them too.
        is_handled = "Failed to load resource" in message.text and (
            "/static/" not in message.location["url"] or "net::ERR_" in message.text
        )
        if message.type == "error" and not is_handled:
            problems.append(f"console: {message.text} ({message.location['url']})")

    def on_dialog(dialog):
        problems.append(f"dialog: {dialog.message}")
        dialog.dismiss()

    page.on("request", on_request)
    page.on("console", on_message)
    page.on("dialog", on_dialog)
    page.on("pageerror", lambda error: problems.append(f"script error: {error.stack or error}"))
    return problems


def sideways_overflow(page):
    """Return the elements that make a page wider than its window; none if it fits."""
    return page.evaluate(
        """() => {
          const { scrollWidth, clientWidth } = document.documentElement;
          if (scrollWidth <= clientWidth) return [];
          const wide = [...document.body.querySelectorAll("*")]
            .filter((e) => !e.closest(".scroll *"))
            .filter((e) => e.getBoundingClientRect().right > clientWidth);
          return [`${scrollWidth} px`, ...wide.slice(0, 5).map((e) => e.outerHTML.slice(0, 120))];
        }"""
    )


def wait_until_drawn(page):
    """Wait until the page shows its first answer instead of its loading state."""
    page.wait_for_selector("#page[data-ready]", state="attached")


def visit(page, url):
    """Open an address, and wait until the page shows its first answer."""
    page.goto(url)
    wait_until_drawn(page)
