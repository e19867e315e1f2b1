"""Certificates for keys that never leave their machine: who wants one sends a signing request."""

from __future__ import annotations

import hashlib

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from oned.errors import PeerError


def create_key() -> ec.EllipticCurvePrivateKey:
    """A key of the kind that a zone's certificates have."""
    return ec.generate_private_key(ec.SECP256R1())


def create_request(key: ec.EllipticCurvePrivateKey) -> str:
    """A signing request (PEM). It names nobody: the CA decides who the certificate speaks for."""
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    request = builder.sign(key, hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM).decode("ascii")


def requested_key(text: str) -> ec.EllipticCurvePublicKey:
    """The public key in a request, whose sender has shown that the private one is there.

    Raises:
        PeerError: it is no such request.
    """
    try:
        request = x509.load_pem_x509_csr(text.encode())
        key = request.public_key()
        is_signed = request.is_signature_valid
    except (ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm) as error:
        raise PeerError("this is no signing request in PEM") from error
    if not is_signed or not isinstance(key, ec.EllipticCurvePublicKey):
        raise PeerError("a signing request has an elliptic curve key, and is signed with it")
    return key


def key_fingerprint(key: ec.EllipticCurvePublicKey) -> str:
    """SHA-256 of a public key, in hexadecimal digits."""
    text = key.public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    return hashlib.sha256(text).hexdigest()
