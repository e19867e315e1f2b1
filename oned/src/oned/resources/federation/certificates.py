"""Creates and verifies the self-signed certificates that identify zones.

There is no CA: a peer is the zone whose certificate it presents. A certificate does not expire. It
is revoked by an expulsion, or by a succession: a new certificate that the former key has signed.
Ed25519 signs without randomness, so a seed always yields the same certificate, also when a join is
repeated. A zone's *credentials* are its certificate and its encrypted private key.
"""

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
    """Derive a key and certificate from the secret ``seed``, and encrypt the key with
    ``cipher``.
    """
    secret = hashlib.sha256(seed.encode()).digest()
    key = Ed25519PrivateKey.from_private_bytes(secret)
    name = _name(key.public_key())
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, *_FOREVER)
    no_authority = x509.BasicConstraints(ca=False, path_length=None)
    certificate = builder.add_extension(no_authority, critical=True).sign(key, None)
    return Credentials(certificate.public_bytes(_PEM).decode(), cipher.seal(secret.hex()))


def resealed(credentials: Credentials, cipher: AttributeCipher) -> Credentials:
    """Return the credentials re-encrypted with the newest of ``cipher``'s keys.

    They are returned unchanged if ``cipher`` cannot decrypt them.
    """
    secret = cipher.open(credentials.sealed_key)
    return Credentials(credentials.certificate, cipher.seal(secret)) if secret else credentials


def chain(credentials: Credentials, cipher: AttributeCipher | None) -> bytes | None:
    """Return the certificate and private key as PEM, or None if ``cipher`` cannot decrypt the
    key.
    """
    if (key := _private_key(credentials, cipher)) is None:
        return None
    text = key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return credentials.certificate.encode() + text


def _private_key(own: Credentials, cipher: AttributeCipher | None) -> Ed25519PrivateKey | None:
    """Decrypt the private key. Return None if ``cipher`` is missing or wrong."""
    if cipher is None or (secret := cipher.open(own.sealed_key)) is None:
        return None
    return Ed25519PrivateKey.from_private_bytes(bytes.fromhex(secret))


def succession(former: Credentials, certificate: str, cipher: AttributeCipher) -> Succession | None:
    """Sign a zone's new ``certificate`` with the key in ``former``, and return the succession.

    Returns None if ``cipher`` cannot decrypt that key.
    """
    if (key := _private_key(former, cipher)) is None:
        return None
    return Succession(former.certificate, certificate, key.sign(_signed(certificate)).hex())


def is_genuine(given: Succession) -> bool:
    """Return True if both certificates are valid, and the former key has signed the new one."""
    are_valid = is_valid(given.former) and is_valid(given.certificate)
    return are_valid and has_signed(given.former, _signed(given.certificate), given.signature)


def _signed(certificate: str) -> bytes:
    """Return the bytes that a succession signs: a fixed prefix and the new certificate.

    The prefix distinguishes them from what the key signs in a handshake or a certificate.
    """
    return b"OneZone succession\n" + certificate.encode()


def fingerprint(certificate: str) -> str:
    """Return the SHA-256 fingerprint, in hexadecimal, of a certificate given as PEM."""
    return x509.load_pem_x509_certificate(certificate.encode()).fingerprint(hashes.SHA256()).hex()


def is_valid(text: str) -> bool:
    """Return True if ``text`` is exactly one self-signed Ed25519 zone certificate in PEM.

    Its subject must be its public key in hexadecimal. OpenSSL looks up trusted certificates by
    subject, so a certificate with a freely chosen subject could hide a member's.
    """
    try:
        certificate = x509.load_pem_x509_certificate(text.encode())
        certificate.verify_directly_issued_by(certificate)
        key = certificate.public_key()
    except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm, x509.InvalidVersion:
        return False
    is_named = isinstance(key, Ed25519PublicKey) and certificate.subject == _name(key)
    return is_named and certificate.public_bytes(_PEM).decode() == text


def _name(key: Ed25519PublicKey) -> x509.Name:
    """Return the subject of a key's certificate, whose common name is the key in hexadecimal."""
    return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, key.public_bytes_raw().hex())])


def sign(credentials: Credentials, cipher: AttributeCipher, text: bytes) -> str:
    """Return the signature of ``text`` in hexadecimal.

    ``cipher`` must be able to decrypt the key.
    """
    key = _private_key(credentials, cipher)
    assert key is not None
    return key.sign(text).hex()


def has_signed(certificate: str, text: bytes, signature: str) -> bool:
    """Return True if the certificate's key signed ``text``. The certificate must be valid."""
    key = x509.load_pem_x509_certificate(certificate.encode()).public_key()
    assert isinstance(key, Ed25519PublicKey)
    try:
        key.verify(bytes.fromhex(signature), text)
    except ValueError, InvalidSignature:
        return False
    return True
