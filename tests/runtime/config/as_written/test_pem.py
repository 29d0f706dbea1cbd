"""Certificates and keys that an editor saved, or that were joined or pasted."""

import textwrap

import pytest

from sidecar.runtime.config.credential_files import TlsFiles
from tests.support.saved_forms import TEXT
from tests.support.tls import Authority

FORMS = {
    **TEXT,
    "pasted from yaml": lambda text: textwrap.indent(text, "    ").encode(),
    "double spaced": lambda text: text.replace("\n", "\r\r\n").encode(),
    "spaces at line ends": lambda text: text.replace("\n", " \n").encode(),
}


@pytest.fixture(scope="module")
def texts(tmp_path_factory):
    """Two CA certificates, a client certificate and its key."""
    folder = tmp_path_factory.mktemp("pem")
    ca = Authority(folder)
    return [path.read_text() for path in (ca.file, Authority(folder, "b").file, *ca.issue("c"))]


@pytest.mark.parametrize("save", FORMS.values(), ids=list(FORMS))
def test_no_certificate_is_lost_when_saved_files_are_joined(texts, tmp_path, save):
    first, second, cert, key = map(save, texts)
    for name, raw in {"ca": first + second, "cert": cert, "key": key, "both": cert + key}.items():
        (tmp_path / name).write_bytes(raw)
    context = TlsFiles(tmp_path / "ca", tmp_path / "cert", tmp_path / "key").load()
    assert context.cert_store_stats()["x509"] == 2
    assert TlsFiles(tmp_path / "ca", tmp_path / "both").load()


@pytest.mark.parametrize("prefix", ["# ", "  "])
def test_a_certificate_that_was_commented_out_is_not_trusted(texts, tmp_path, prefix):
    (tmp_path / "ca").write_text(texts[0] + textwrap.indent(texts[1], prefix), "utf-16")
    assert TlsFiles(tmp_path / "ca").load().cert_store_stats()["x509"] == 1


def test_a_key_in_place_of_a_certificate_is_named(texts, tmp_path):
    (tmp_path / "ca").write_text(texts[3])
    with pytest.raises(ValueError, match="it is a key in PEM format"):
        TlsFiles(tmp_path / "ca").load()
