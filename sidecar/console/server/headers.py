"""The headers with which each response restricts what a browser does with it."""

from urllib.parse import urlsplit


def security_headers(demo_url: str | None = None, *, has_form: bool = False) -> dict[str, str]:
    """Return the headers.

    Args:
        demo_url: The only other server that pages may connect to.
        has_form: Whether the page may send a form to the console.
    """
    demo = "" if demo_url is None else " {0.scheme}://{0.netloc}".format(urlsplit(demo_url))
    policy = (
        "default-src 'none'",
        "script-src 'self'",
        "style-src 'self'",
        "img-src 'self'",
        f"connect-src 'self'{demo}",
        "base-uri 'none'",
        "form-action 'self'" if has_form else "form-action 'none'",
        "frame-ancestors 'none'",
        "require-trusted-types-for 'script'",
    )
    return {
        "Content-Security-Policy": "; ".join(policy),
        "Cache-Control": "no-store",
        "Cross-Origin-Opener-Policy": "same-origin",
        "Cross-Origin-Resource-Policy": "same-origin",
        # With `no-referrer`, a browser would send the form with `Origin: null`.
        "Referrer-Policy": "same-origin" if has_form else "no-referrer",
        "X-Content-Type-Options": "nosniff",
        "X-Frame-Options": "DENY",
    }
