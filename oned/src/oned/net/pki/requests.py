"""Certificate signing requests, so that a private key never leaves its machine."""

import hashlib

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from oned.base.errors import PeerError


def create_key() -> ec.EllipticCurvePrivateKey:
    """Generate a P-256 key, as all of a zone's certificates use."""
    return ec.generate_private_key(ec.SECP256R1())


def create_request(key: ec.EllipticCurvePrivateKey) -> str:
    """Return a signing request (PEM) with an empty subject. The CA decides the identity."""
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    request = builder.sign(key, hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM).decode("ascii")


def requested_key(text: str) -> ec.EllipticCurvePublicKey:
    """Return the public key of a signing request, after verifying the request's signature.

    Raises:
        PeerError: the request is invalid.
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
    """Return the SHA-256 of a public key, in hex."""
    text = key.public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    return hashlib.sha256(text).hexdigest()
