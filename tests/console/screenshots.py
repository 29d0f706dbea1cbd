"""Take pictures of what a page shows now: light, dark and narrow."""

from pathlib import Path

from tests.console.browser import NARROW, WIDE, sideways_overflow

VIEWS = {"light": ("light", WIDE), "dark": ("dark", WIDE), "narrow": ("light", NARROW)}


def take(page, stem, views=VIEWS, *, full_page=True):
    """Write STEM-light.png, STEM-dark.png and STEM-narrow.png, without loading the page again.

    Returns:
        The files.
    """
    before, files = page.viewport_size, []
    for name in views:
        scheme, size = VIEWS[name]
        page.emulate_media(color_scheme=scheme)
        resize(page, size)
        files.append(Path(f"{stem}-{name}.png"))
        page.screenshot(path=files[-1], full_page=full_page)
        page.problems += [f"{files[-1].name} is too wide: {e}" for e in sideways_overflow(page)]
    page.emulate_media(color_scheme="light")
    resize(page, before)
    return files


def resize(page, size):
    """Change the size of the window, and wait until the page has been drawn at this size."""
    page.set_viewport_size(size)
    page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))")
