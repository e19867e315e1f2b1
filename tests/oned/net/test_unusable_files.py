"""An unusable key or certificate file is named, with the cause."""

import ssl

import pytest
from cryptography.hazmat.primitives import serialization

from oned.agent.trust import client_context
from oned.base.errors import PeerError
from oned.net import pki, tls
from oned.net.pki.files import key_pem, load_key

KEY = key_pem(pki.create_key())
ENCRYPTED = pki.create_key().private_bytes(
    serialization.Encoding.PEM,
    serialization.PrivateFormat.PKCS8,
    serialization.BestAvailableEncryption(b"secret"),
)


@pytest.fixture
def certificate(tmp_path):
    pki.create_authority(tmp_path, "00000000-0000-4000-8000-000000000000")
    return tmp_path / "ca.crt"


@pytest.mark.parametrize(
    "cause", ["is empty", "is encrypted", "is not the key of", "damaged", "but a certificate"]
)
def test_key(certificate, tmp_path, cause):
    contents = {"is empty": b"", "is encrypted": ENCRYPTED, "is not the key of": KEY}
    contents |= {"damaged": KEY[:90], "but a certificate": certificate.read_bytes()}
    (path := tmp_path / "bad.key").write_bytes(contents[cause])
    with pytest.raises(PeerError, match=f"^{path} .*{cause}"):
        tls.load_api(certificate, path, None)
    if contents[cause] != KEY:
        with pytest.raises(PeerError, match=f"^{path} .*{cause}"):
            load_key(path)


@pytest.mark.parametrize("cause", ["is empty", "damaged", "but a private key"])
def test_certificate(certificate, tmp_path, cause):
    contents = {"is empty": b"", "damaged": certificate.read_bytes()[:90], "but a private key": KEY}
    (path := tmp_path / "bad.crt").write_bytes(contents[cause])
    key = tmp_path / "ca.key"
    for load in (
        lambda: client_context(path),
        lambda: tls.load_api(certificate, key, path),
        lambda: tls.load_chain(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), path, key),
    ):
        with pytest.raises((OSError, PeerError), match=f"^{path} .*{cause}"):
            load()
