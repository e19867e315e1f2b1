"""A zone's self-signed certificate.

There is no CA: a peer is the zone whose certificate it shows. A certificate does not expire, and is
revoked by an expulsion or a succession. Ed25519 signs without randomness, so a certificate follows
from its seed, and a join that is repeated shows the same one.
"""

from __future__ import annotations

import hashlib
from datetime import UTC, datetime

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from oned.model.federation.membership import Credentials
from oned.model.federation.successions import Succession
from oned.model.pools.encryption import AttributeCipher

_FOREVER = datetime(2000, 1, 1, tzinfo=UTC), datetime(9999, 12, 31, tzinfo=UTC)
_PEM = serialization.Encoding.PEM


def create(seed: str, cipher: AttributeCipher) -> Credentials:
    """Derive a zone's credentials from a secret."""
    secret = hashlib.sha256(seed.encode()).digest()
    key = Ed25519PrivateKey.from_private_bytes(secret)
    name = _name(key.public_key())
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, *_FOREVER)
    no_authority = x509.BasicConstraints(ca=False, path_length=None)
    certificate = builder.add_extension(no_authority, critical=True).sign(key, None)
    return Credentials(certificate.public_bytes(_PEM).decode(), cipher.seal(secret.hex()))


def resealed(credentials: Credentials, cipher: AttributeCipher) -> Credentials:
    """Encrypt the key with the newest of ``cipher``'s keys, if one of them opens it."""
    secret = cipher.open(credentials.sealed_key)
    return Credentials(credentials.certificate, cipher.seal(secret)) if secret else credentials


def chain(credentials: Credentials, cipher: AttributeCipher | None) -> bytes | None:
    """The certificate and its key as PEM; None if ``cipher`` is not the zone's."""
    if (key := _private_key(credentials, cipher)) is None:
        return None
    text = key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return credentials.certificate.encode() + text


def _private_key(own: Credentials, cipher: AttributeCipher | None) -> Ed25519PrivateKey | None:
    if cipher is None or (secret := cipher.open(own.sealed_key)) is None:
        return None
    return Ed25519PrivateKey.from_private_bytes(bytes.fromhex(secret))


def succession(former: Credentials, certificate: str, cipher: AttributeCipher) -> Succession | None:
    """Sign a zone's next certificate; None if ``cipher`` does not open the former key."""
    if (key := _private_key(former, cipher)) is None:
        return None
    return Succession(former.certificate, certificate, key.sign(_signed(certificate)).hex())


def is_genuine(given: Succession) -> bool:
    """Whether the former key has signed a valid certificate."""
    are_valid = is_valid(given.former) and is_valid(given.certificate)
    return are_valid and has_signed(given.former, _signed(given.certificate), given.signature)


def _signed(certificate: str) -> bytes:
    """The prefix keeps it apart from what the key signs in a handshake or a certificate."""
    return b"OneZone succession\n" + certificate.encode()


def fingerprint(certificate: str) -> str:
    """The SHA-256 of a certificate in PEM, in hexadecimal digits."""
    return x509.load_pem_x509_certificate(certificate.encode()).fingerprint(hashes.SHA256()).hex()


def is_valid(text: str) -> bool:
    """Whether ``text`` is one certificate, signed by the key that it is named after.

    OpenSSL looks up trusted certificates by name, so any other could hide a member's.
    """
    try:
        certificate = x509.load_pem_x509_certificate(text.encode())
        certificate.verify_directly_issued_by(certificate)
        key = certificate.public_key()
    except (ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm, x509.InvalidVersion):
        return False
    is_named = isinstance(key, Ed25519PublicKey) and certificate.subject == _name(key)
    return is_named and certificate.public_bytes(_PEM).decode() == text


def _name(key: Ed25519PublicKey) -> x509.Name:
    return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, key.public_bytes_raw().hex())])


def sign(credentials: Credentials, cipher: AttributeCipher, text: bytes) -> str:
    """Sign with credentials that ``cipher`` has made. The result is in hexadecimal digits."""
    key = _private_key(credentials, cipher)
    assert key is not None
    return key.sign(text).hex()


def has_signed(certificate: str, text: bytes, signature: str) -> bool:
    """Whether the key of a valid certificate has made a signature."""
    key = x509.load_pem_x509_certificate(certificate.encode()).public_key()
    assert isinstance(key, Ed25519PublicKey)
    try:
        key.verify(bytes.fromhex(signature), text)
    except (ValueError, InvalidSignature):
        return False
    return True
