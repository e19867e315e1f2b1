"""Creates and rotates a zone's CA, and issues certificates, as the values of Secrets.

``authority`` is always the data of the CA's Secret. No function here writes to Kubernetes.
A server's identity is the subject alternative name ``URI:onezone://<zone uuid>/<server name>``.
Keys are random, so these are not pure builders: ``execute`` calls them once and stores the result.
"""

import contextlib
import ipaddress
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from onezone_operator import naming
from onezone_operator.errors import OperatorError
from onezone_operator.models.observed import SERVER_DAYS
from onezone_operator.resources.tls import is_address

AUTHORITY_CERTIFICATE = "tls.crt"
AUTHORITY_PRIVATE_KEY = "tls.key"

NEXT_CERTIFICATE = "next.crt"
NEXT_PRIVATE_KEY = "next.key"
OLD_CERTIFICATE = "old.crt"

AUTHORITY_DAYS = 3650
API_DAYS = 180
"""A short lifetime limits the value of a stolen key, which clients would trust."""

BACKDATED = timedelta(hours=1)
"""Certificates are backdated for nodes whose clock is behind."""

_SCHEME = "onezone"
_COMMON_NAME_MAX = 64


def create_authority(zone_uuid: str) -> dict[str, bytes]:
    """Create a CA, and return the values of its Secret."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"zone {zone_uuid}")])
    identity = x509.UniformResourceIdentifier(f"{_SCHEME}://{zone_uuid}/")
    certificate = (
        _builder(subject, subject, key, AUTHORITY_DAYS)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(is_authority=True), critical=True)
        .add_extension(x509.SubjectAlternativeName([identity]), critical=False)
        .sign(key, hashes.SHA256())
    )
    return {
        AUTHORITY_CERTIFICATE: certificate.public_bytes(serialization.Encoding.PEM),
        AUTHORITY_PRIVATE_KEY: _key_pem(key),
    }


def issue_certificate(
    authority: Mapping[str, bytes], *, zone_uuid: str, server: str, hosts: tuple[str, ...]
) -> dict[str, bytes]:
    """Issue a server's certificate and key, as values for the peers' Secret.

    ``authority`` has the values of the CA's Secret. ``hosts`` are the server's DNS names, which
    only external tools verify.

    Raises:
        OperatorError: the CA's Secret is unusable.
    """
    identity = x509.UniformResourceIdentifier(f"{_SCHEME}://{zone_uuid}/{server}")
    names = [identity, *(x509.DNSName(host) for host in hosts)]
    usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    certificate, key = _issue(authority, server, names, usages, SERVER_DAYS)
    return {f"{server}.crt": certificate, f"{server}.key": key}


def issue_api_certificate(
    authority: Mapping[str, bytes], *, hosts: tuple[str, ...]
) -> dict[str, bytes]:
    """Issue the API's certificate, and return it with its key and the CA bundle.

    It has no server identity and no client usage, so its key cannot be used to join the zone.

    Raises:
        OperatorError: the CA's Secret is unusable.
    """
    names: list[x509.GeneralName] = [
        x509.IPAddress(ipaddress.ip_address(host)) if is_address(host) else x509.DNSName(host)
        for host in hosts
    ]
    usages = [ExtendedKeyUsageOID.SERVER_AUTH]
    certificate, key = _issue(authority, hosts[0][:_COMMON_NAME_MAX], names, usages, API_DAYS)
    return {
        naming.TLS_CERTIFICATE_KEY: certificate,
        naming.TLS_PRIVATE_KEY: key,
        naming.AUTHORITY_KEY: trusted_pem(authority),
    }


def _issue(
    authority: Mapping[str, bytes],
    common_name: str,
    names: list[x509.GeneralName],
    usages: list[x509.ObjectIdentifier],
    days: int,
) -> tuple[bytes, bytes]:
    """Return a new certificate and its key as PEM. It expires no later than the CA."""
    parent, parent_key = _load(authority)
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
    issuer_key = x509.AuthorityKeyIdentifier.from_issuer_public_key(parent_key.public_key())
    certificate = (
        _builder(subject, parent.subject, key, days, until=parent.not_valid_after_utc)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(is_authority=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(issuer_key, critical=False)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(parent_key, hashes.SHA256())
    )
    return certificate.public_bytes(serialization.Encoding.PEM), _key_pem(key)


def announce(authority: Mapping[str, bytes], zone_uuid: str) -> dict[str, bytes]:
    """Generate the next CA, and return the Secret's data with the current and the next one.

    This begins a rotation. The next CA is trusted, but issues nothing yet.
    """
    coming = create_authority(zone_uuid)
    return {
        **_present(authority),
        NEXT_CERTIFICATE: coming[AUTHORITY_CERTIFICATE],
        NEXT_PRIVATE_KEY: coming[AUTHORITY_PRIVATE_KEY],
    }


def promote(authority: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the Secret's data with the next CA made the current one, which issues certificates.

    The former CA's certificate stays trusted, but its key is dropped.

    Raises:
        OperatorError: there is no usable next CA.
    """
    try:
        coming = {
            AUTHORITY_CERTIFICATE: authority[NEXT_CERTIFICATE],
            AUTHORITY_PRIVATE_KEY: authority[NEXT_PRIVATE_KEY],
        }
    except KeyError as error:
        raise OperatorError("there is no next authority") from error
    _load(coming)
    return {**coming, OLD_CERTIFICATE: authority[AUTHORITY_CERTIFICATE]}


def retire(authority: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the Secret's data with only the current CA, which ends a rotation."""
    return _present(authority)


def trusted_pem(authority: Mapping[str, bytes]) -> bytes:
    """Return the bundle of trusted CAs, with the issuing one first."""
    names = (AUTHORITY_CERTIFICATE, NEXT_CERTIFICATE, OLD_CERTIFICATE)
    return b"".join(authority[name] for name in names if name in authority)


def _present(authority: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return only the current CA's certificate and key."""
    return {name: authority[name] for name in (AUTHORITY_CERTIFICATE, AUTHORITY_PRIVATE_KEY)}


def fingerprints(pem: bytes | None) -> tuple[str, ...]:
    """Return the SHA-256 of each certificate in a PEM bundle; none if it is invalid."""
    try:
        certificates = x509.load_pem_x509_certificates(pem or b"")
    except ValueError:
        return ()
    return tuple(each.fingerprint(hashes.SHA256()).hex() for each in certificates)


def fingerprint(authority: Mapping[str, bytes]) -> str | None:
    """Return the SHA-256 of the current CA's certificate, or None if the CA is unusable."""
    try:
        certificate, _ = _load(authority)
    except OperatorError:
        return None
    return certificate.fingerprint(hashes.SHA256()).hex()


def certificate_ends(
    authority: Mapping[str, bytes], peers: Mapping[str, bytes]
) -> dict[str, datetime]:
    """Return when each server's certificate expires, by the server's name.

    ``peers`` is the data of the Secret with these certificates. One that lacks its key, or that the
    current CA did not issue, is left out. The result is empty if the CA is unusable.
    """
    try:
        parent, _ = _load(authority)
    except OperatorError:
        return {}
    ends = {}
    for name, value in peers.items():
        server = name.removesuffix(".crt")
        if name in {naming.AUTHORITY_KEY, server} or f"{server}.key" not in peers:
            continue
        with contextlib.suppress(ValueError, TypeError, InvalidSignature):
            certificate = x509.load_pem_x509_certificate(value)
            certificate.verify_directly_issued_by(parent)
            ends[server] = certificate.not_valid_after_utc
    return ends


def _load(values: Mapping[str, bytes]) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    """Parse the current CA's certificate and key from its Secret's data.

    Raises ``OperatorError`` if either is missing or invalid, or they do not match.
    """
    try:
        certificate = x509.load_pem_x509_certificate(values[AUTHORITY_CERTIFICATE])
        key = serialization.load_pem_private_key(values[AUTHORITY_PRIVATE_KEY], password=None)
    except (KeyError, ValueError, TypeError) as error:
        raise OperatorError("the Secret of the zone's CA is unusable") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise OperatorError("the key of the zone's CA is no elliptic curve key")
    if key.public_key() != certificate.public_key():
        raise OperatorError("key and certificate of the zone's CA do not fit")
    return certificate, key


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    days: int,
    *,
    until: datetime | None = None,
) -> x509.CertificateBuilder:
    """Start a backdated certificate for ``key`` that lasts ``days``, but not beyond ``until``."""
    now = datetime.now(UTC).replace(microsecond=0)
    end = now + timedelta(days=days)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - BACKDATED)
        .not_valid_after(end if until is None else min(end, until))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _key_usage(*, is_authority: bool) -> x509.KeyUsage:
    """Return the KeyUsage extension of a CA, or of a leaf certificate."""
    return x509.KeyUsage(
        digital_signature=not is_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        encipher_only=False,
        decipher_only=False,
    )


def _key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
