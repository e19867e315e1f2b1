"""Reads and validates a certificate, its chain and its key, as people save them.

No message quotes the input, which holds a private key.
"""

import re
from collections.abc import Sequence
from contextlib import suppress

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

from oned.model.calls.failures import Failure, action_error
from oned.model.pools.encryption import AttributeCipher
from oned.resources.zone.certificate.stored import PublicCertificate

TEXT_MAX = 65536
"""Characters of the chain, and of the key."""

CHAIN_MAX = 10
RSA_BITS = range(2048, 8193)

_EARLY_SECONDS = 300
"""How far the issuer's clock may be ahead of the zone's."""

_CURVES = (ec.SECP256R1, ec.SECP384R1, ec.SECP521R1)
_NAME = re.compile(r"(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*")
_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]{1,40})-----((?:[^-]|-(?!-))*+)-----END \1-----")
_PEM = serialization.Encoding.PEM
_TIME = "%Y-%m-%dT%H:%M:%SZ"
_DAMAGED = (
    *(ValueError, TypeError, UnsupportedAlgorithm),
    *(x509.InvalidVersion, x509.DuplicateExtension, x509.UnsupportedGeneralNameType),
)

type _Key = rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey


def read(chain: str, key: str, cipher: AttributeCipher, now: int) -> PublicCertificate:
    """Validate a certificate and its key, both in PEM, and return them with the key encrypted.

    The certificates of ``chain`` may have any order. If ``key`` is empty, ``chain`` has the key.

    Raises:
        Failure: they are damaged, do not match, or cannot serve HTTPS at the Unix time ``now``.
    """
    try:
        certificates = _certificates(chain)
        private = _key(key or chain)
        ordered = _ordered(certificates, private)
        leaf = ordered[0]
        _check_usable(leaf, now)
        return PublicCertificate(
            chain=b"".join(each.public_bytes(_PEM) for each in ordered).decode(),
            sealed_key=cipher.seal(_key_pem(private)),
            names=_names(leaf),
            fingerprints=tuple(each.fingerprint(hashes.SHA256()).hex() for each in ordered),
            issuer="".join(filter(str.isprintable, leaf.issuer.rfc4514_string())),
            not_before=leaf.not_valid_before_utc.strftime(_TIME),
            not_after=leaf.not_valid_after_utc.strftime(_TIME),
        )
    except _DAMAGED:  # Certificates are parsed lazily.
        raise _refusal("A certificate is damaged, or of an unsupported type") from None


def _refusal(text: str, attribute: str = "chain") -> Failure:
    return action_error(text, attribute=attribute)


def _blocks(text: str, ending: str) -> list[bytes]:
    """Return the PEM blocks whose label has this ``ending``, without indentation or CRs."""
    return [
        "\n".join(map(str.strip, block[0].splitlines())).encode("ascii", "replace")
        for block in _BLOCK.finditer(text)
        if block[1].endswith(ending)
    ]


def _certificates(text: str) -> list[x509.Certificate]:
    """Return the distinct certificates in ``text``. Raise ``Failure`` for none, or too many."""
    blocks = _blocks(text, "CERTIFICATE")
    if len(blocks) < text.count("BEGIN CERTIFICATE-"):
        raise _refusal("A certificate is cut off or damaged")
    if not blocks:
        raise _refusal("There is no certificate in PEM, which begins with BEGIN CERTIFICATE")
    if len(blocks) > CHAIN_MAX:
        raise _refusal(f"A chain has {CHAIN_MAX} certificates at most")
    return list(dict.fromkeys(map(x509.load_pem_x509_certificate, blocks)))


def _key(text: str) -> _Key:
    """Return the one private key in ``text``. Raise ``Failure`` unless browsers accept its type."""
    blocks = _blocks(text, "PRIVATE KEY")
    if len(blocks) != 1:
        raise _refusal(f"There is {'more than one' if blocks else 'no'} private key in PEM", "key")
    if re.search(rb"BEGIN ENCRYPTED|4,ENCRYPTED", blocks[0]):
        raise _refusal("The key is encrypted. Remove its passphrase with 'openssl pkey'", "key")
    with suppress(*_DAMAGED, InvalidSignature):
        # The full check of a large RSA key would stall the leader for longer than an election.
        key = serialization.load_pem_private_key(
            blocks[0], None, unsafe_skip_rsa_key_validation=True
        )
        if isinstance(key, ec.EllipticCurvePrivateKey) and isinstance(key.curve, _CURVES):
            return key
        if not (isinstance(key, rsa.RSAPrivateKey) and key.key_size in RSA_BITS):
            raise _refusal(
                f"The key must be RSA with {RSA_BITS[0]} to {RSA_BITS[-1]} bits, or EC with the"
                " curve P-256, P-384 or P-521",
                "key",
            )
        numbers = key.private_numbers()
        if numbers.p * numbers.q == numbers.public_numbers.n:
            scheme = padding.PKCS1v15(), hashes.SHA256()
            key.public_key().verify(key.sign(b"", *scheme), b"", *scheme)
            return key
    raise _refusal("The key is damaged, or of an unsupported type", "key")


def _key_pem(key: _Key) -> str:
    form = serialization.PrivateFormat.PKCS8
    return key.private_bytes(_PEM, form, serialization.NoEncryption()).decode()


def _ordered(certificates: Sequence[x509.Certificate], key: _Key) -> list[x509.Certificate]:
    """Return the certificate of ``key``, followed by its issuers, each after what it has issued.

    Raises:
        Failure: no certificate has this key, or one is no part of the chain.
    """
    chain = [each for each in certificates if each.public_key() == key.public_key()][:1]
    if not chain:
        raise _refusal("The key does not belong to the certificate", "key")
    for issued in chain:  # which grows
        chain += [each for each in certificates if each not in chain and _has_issued(each, issued)]
    if stranger := next((each for each in certificates if each not in chain), None):
        raise _refusal(
            f"Certificate {certificates.index(stranger) + 1} is no part of the chain: it has"
            " issued none of the others, or with a hash as weak as SHA-1"
        )
    return chain


def _has_issued(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(issuer)
    except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
        return False
    return True


def _check_usable(certificate: x509.Certificate, now: int) -> None:
    """Raise ``Failure`` if clients would refuse the certificate for its dates, hash or purpose."""
    start, end = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    if end.timestamp() <= now:
        raise _refusal(f"The certificate expired at {end:{_TIME}}, by the zone's clock")
    if now + _EARLY_SECONDS < start.timestamp():
        raise _refusal(f"The certificate is valid from {start:{_TIME}} only: check the clocks")
    if isinstance(certificate.signature_hash_algorithm, hashes.SHA1 | hashes.MD5):
        raise _refusal("The certificate is signed with SHA-1 or MD5, which clients refuse")
    with suppress(x509.ExtensionNotFound):
        usages = certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
        if ExtendedKeyUsageOID.SERVER_AUTH not in usages:
            raise _refusal("The certificate is not for servers: its key usage lacks serverAuth")


def _names(certificate: x509.Certificate) -> tuple[str, ...]:
    """Return the certificate's DNS names in lower case. Raise ``Failure`` if it has none."""
    with suppress(x509.ExtensionNotFound):
        extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
        given = map(str.lower, extension.value.get_values_for_type(x509.DNSName))
        if names := tuple(dict.fromkeys(filter(_NAME.fullmatch, given))):
            return names
    raise _refusal(
        "The certificate has no DNS name in its subjectAltName. Clients choose it by such a name,"
        " and never by an IP address or the common name"
    )
