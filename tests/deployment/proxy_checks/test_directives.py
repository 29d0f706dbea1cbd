from sidecar.deployment.proxy_checks.directives import parse_caddyfile, parse_nginx
from sidecar.deployment.proxy_checks.documents import Text


def read(parse, content):
    return [(found.place, str(found)) for found in parse(Text("f", "f", content)).walk()][1:]


def test_quotes_comments_and_variables_of_nginx_hide_braces():
    content = "a '}' ${b}c#d{ # }\n e\n \";\"; }"
    assert read(parse_nginx, content) == [("f:1", "a } ${b}c#d"), ("f:2", "e ;")]


def test_placeholders_and_here_documents_of_caddy_hide_braces():
    content = "a {\n b {uri} <<END\n }\n END\n c \\\n d # }\n}"
    places, texts = zip(*read(parse_caddyfile, content), strict=True)
    assert places == ("f:1", "f:2", "f:5")
    assert texts[2] == "c d"


def test_a_here_document_without_its_end_takes_the_rest_of_the_file():
    """Otherwise, each of many such lines would search the whole file."""
    content = "".join(f"respond <<END{number}X\n" for number in range(3))
    assert parse_caddyfile(Text("file", "file", f"site {{\n{content}}}\n")) is None
