"""Passwords, tokens, certificates and keys as people and programs save them."""

import ssl
import subprocess
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from sidecar.runtime.config.credential_files import SECRET_MAX, SecretFile, TlsFiles
from tests.support.saved_forms import each_text_form
from tests.support.tls import Authority


@pytest.fixture
def file(tmp_path):
    return tmp_path / "file"


@pytest.fixture
def ca(tmp_path):
    return Authority(tmp_path)


@pytest.mark.parametrize(
    "raw",
    [b"hunter2", b"hunter2\n", b"hunter2\r\n", b"\xef\xbb\xbfhunter2\r\n"],
    ids=["bare", "line", "windows", "byte order mark"],
)
def test_line_ends_and_byte_order_marks_are_not_part_of_a_password(file, raw):
    file.write_bytes(raw)
    assert SecretFile("passwordFile", file).load() == "hunter2"


@each_text_form
@pytest.mark.parametrize(("key", "end"), [("passwordFile", "\t\n"), ("tokenFile", " \n")])
def test_a_secret_is_read_as_editors_save_it(file, save, key, end):
    file.write_bytes(save(f"hunter2{end}"))
    assert SecretFile(key, file).load() == "hunter2"


def test_spaces_belong_to_the_password(file):
    file.write_bytes(b" two words \n")
    assert SecretFile("passwordFile", file).load() == " two words "


@pytest.mark.parametrize(
    ("raw", "cause"),
    [
        (b"", "is empty"),
        (b"\n", "is empty"),
        (b"user\nhunter2", "several lines"),
        (b"hunter2\xe9", "is not UTF-8 text"),
        (b"hunter2\0", "cannot be printed"),
        (b"x" * (SECRET_MAX + 1), "more than 4096 characters"),
    ],
)
def test_an_invalid_password_file_is_refused_without_showing_its_content(file, raw, cause):
    file.write_bytes(raw)
    with pytest.raises(ValueError, match=rf"passwordFile {file}: .*{cause}") as refused:
        SecretFile("passwordFile", file).load()
    assert "hunter2" not in str(refused.value)


def test_a_missing_token_is_named(file):
    with pytest.raises(ValueError, match=rf"tokenFile {file}: cannot be read: No such file"):
        SecretFile("tokenFile", file).load()


def test_ca_file_replaces_the_certificates_of_the_system(ca):
    context = TlsFiles(ca.file).load()
    assert context.cert_store_stats()["x509"] == 1


def test_names_and_certificates_are_verified_in_the_same_way_by_every_python(ca):
    context = TlsFiles(ca.file).load()
    assert context.check_hostname
    assert context.verify_mode is ssl.CERT_REQUIRED
    assert context.minimum_version is ssl.TLSVersion.TLSv1_2
    assert context.verify_flags == (ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN)


def test_a_system_without_certificates_is_named_as_the_cause(monkeypatch, tmp_path):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "none"))
    monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path / "none"))
    with pytest.raises(ValueError, match="this system has no trusted certificates"):
        TlsFiles().load()


@pytest.mark.parametrize(
    ("damage", "cause"),
    [
        (lambda pem: b"", "is empty"),
        (lambda pem: b"certificate", "contains no certificate in PEM format"),
        (lambda pem: pem[:200], "is incomplete"),
        (lambda pem: pem[:-5], "is incomplete"),
        (lambda pem: pem + pem[:200], "is incomplete"),
        (lambda pem: pem.replace(b"MII", b"AAA"), "contains a damaged certificate"),
        (ssl.PEM_cert_to_DER_cert, "contains no certificate in PEM format"),
    ],
    ids=["empty", "text", "begin", "without line end", "second half", "damaged", "binary"],
)
def test_a_ca_file_that_holds_no_certificate_is_refused_with_the_cause(ca, damage, cause):
    pem = ca.file.read_bytes()
    ca.file.write_bytes(damage(pem.decode() if damage is ssl.PEM_cert_to_DER_cert else pem))
    with pytest.raises(ValueError, match=rf"caFile {ca.file}: {cause}"):
        TlsFiles(ca.file).load()


def test_a_client_certificate_may_be_in_one_file_with_its_key(ca):
    cert, key = ca.issue("client")
    with pytest.raises(ValueError, match=rf"certFile {cert}: contains no private key"):
        TlsFiles(ca.file, cert).load()
    cert.write_bytes(cert.read_bytes() + key.read_bytes())
    assert TlsFiles(ca.file, cert).load()


def test_a_key_of_another_certificate_is_refused(ca):
    cert, _ = ca.issue("client")
    _, other = ca.issue("other")
    with pytest.raises(
        ValueError, match=rf"keyFile {other}: does not belong to the certificate in {cert}"
    ):
        TlsFiles(ca.file, cert, other).load()


def test_an_encrypted_key_is_refused_without_asking_for_its_pass_phrase(ca, tmp_path):
    cert, key = ca.issue("client")
    locked = tmp_path / "locked.key"
    subprocess.run(
        ["openssl", "pkey", "-in", key, "-aes256", "-passout", "pass:hunter2", "-out", locked],
        check=True,
    )
    with pytest.raises(ValueError, match=rf"keyFile {locked}: is encrypted; remove"):
        TlsFiles(ca.file, cert, locked).load()


def test_certificate_and_key_are_named_when_they_cannot_be_read(ca, tmp_path):
    cert, key = ca.issue("client")
    none = tmp_path / "none"
    with pytest.raises(ValueError, match=rf"certFile {none}: cannot be read: No such file"):
        TlsFiles(ca.file, none, key).load()
    with pytest.raises(ValueError, match=rf"keyFile {none}: cannot be read: No such file"):
        TlsFiles(ca.file, cert, none).load()


def certificate(name, issuer, key, signer, *extensions):
    """A certificate without key identifiers, as `openssl x509 -req` makes them."""
    now = datetime.now(UTC)
    made = (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)]))
        .issuer_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, issuer)]))
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(days=1))
        .not_valid_after(now + timedelta(days=1))
    )
    for extension in extensions:
        made = made.add_extension(extension, critical=False)
    return made.sign(signer, hashes.SHA256()).public_bytes(Encoding.PEM)


def shake_hands(client, server):
    """Connect two contexts in memory; raises what the client raises."""
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    ours = client.wrap_bio(to_client, to_server, server_hostname="peer.test")
    theirs = server.wrap_bio(to_server, to_client, server_side=True)
    for side in (ours, theirs, ours):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    assert ours.version()


def test_certificates_without_key_identifiers_are_accepted_by_every_python(tmp_path):
    """Python 3.13 refuses them by default, so peers would be lost with an upgrade."""
    root, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    authority = x509.BasicConstraints(ca=True, path_length=None)
    name = x509.SubjectAlternativeName([x509.DNSName("peer.test")])
    ca, chain = tmp_path / "ca.pem", tmp_path / "server.pem"
    ca.write_bytes(certificate("ca", "ca", root, root, authority))
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    chain.write_bytes(certificate("server", "ca", key, root, name) + private)
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(chain)
    client = TlsFiles(ca).load()
    shake_hands(client, server)
    client.verify_flags |= ssl.VERIFY_X509_STRICT
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(client, server)
