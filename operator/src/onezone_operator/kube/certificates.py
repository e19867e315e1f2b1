"""Parses Secrets with certificates into facts, which never contain a key."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization

from onezone_operator import naming
from onezone_operator.kube.authority import (
    AUTHORITY_CERTIFICATE,
    NEXT_CERTIFICATE,
    OLD_CERTIFICATE,
    fingerprint,
    fingerprints,
)
from onezone_operator.models.copies import home_of
from onezone_operator.models.observed import (
    ObservedApiCertificate,
    ObservedAuthority,
    ObservedPeers,
    PublicCertificate,
)


def parse_authority(
    values: Mapping[str, bytes], annotations: Mapping[str, str]
) -> ObservedAuthority:
    """Parse the zone's CA, including the next or the previous one during a rotation."""
    certificate = _certificate(values.get(AUTHORITY_CERTIFICATE))
    return ObservedAuthority(
        zone_uuid=annotations.get(naming.UUID_ANNOTATION),
        bootstrapped=annotations.get(naming.BOOTSTRAPPED_ANNOTATION) == "true",
        fingerprint=fingerprint(values),
        not_after=None if certificate is None else certificate.not_valid_after_utc,
        next=_first(values.get(NEXT_CERTIFICATE)),
        announced=_moment(annotations.get(naming.ANNOUNCED_ANNOTATION)),
        old=_first(values.get(OLD_CERTIFICATE)),
        is_rotation_wanted=naming.ROTATE_ANNOTATION in annotations,
    )


def parse_peers(values: Mapping[str, bytes]) -> ObservedPeers:
    """Return the fingerprints, server names and trusted CAs in the servers' certificate Secret.

    ``values`` is that Secret's data.
    """
    suffixes = (".crt", ".key")
    files = [name for name in values if name.endswith(suffixes) and name != naming.AUTHORITY_KEY]
    by_server = {
        name.removesuffix(".crt"): _first(values[name]) for name in files if name.endswith(".crt")
    }
    authority = _certificate(values.get(naming.AUTHORITY_KEY))
    return ObservedPeers(
        trusted_until=authority.not_valid_after_utc if authority else None,
        trusted=fingerprints(values.get(naming.AUTHORITY_KEY)),
        fingerprints={server: digest for server, digest in by_server.items() if digest is not None},
        servers=frozenset(name[: -len(".crt")] for name in files),
        has_one_key=bool(values.get(naming.ONE_KEY)),
        homes={
            server: home
            for server in by_server
            if (certificate := _certificate(values[f"{server}.crt"]))
            for home in filter(None, map(home_of, _names(certificate)))
        },
    )


def parse_api_certificate(
    name: str, values: Mapping[str, bytes] | None, authority: Mapping[str, bytes]
) -> ObservedApiCertificate:
    """Parse the API's certificate in Secret ``name``, or say why it is unusable.

    ``values`` is None if that Secret does not exist. ``authority`` has the values of the zone's CA.
    """
    if values is None:
        return ObservedApiCertificate(problem=f"there is no Secret {name}")
    for key in (naming.TLS_CERTIFICATE_KEY, naming.TLS_PRIVATE_KEY, naming.AUTHORITY_KEY):
        if not values.get(key):
            return ObservedApiCertificate(problem=f"Secret {name} has no key {key}")
    certificate = _certificate(values[naming.TLS_CERTIFICATE_KEY])
    trusted = fingerprints(values[naming.AUTHORITY_KEY])
    if certificate is None or not trusted:
        return ObservedApiCertificate(problem=f"Secret {name} holds no PEM certificates")
    if not _fits(certificate, values[naming.TLS_PRIVATE_KEY]):
        return ObservedApiCertificate(problem=f"key and certificate in Secret {name} do not fit")
    return ObservedApiCertificate(
        fingerprint=certificate.fingerprint(hashes.SHA256()).hex(),
        not_before=certificate.not_valid_before_utc,
        not_after=certificate.not_valid_after_utc,
        names=_names(certificate),
        trusted=trusted,
        is_of_authority=_is_issued_by(certificate, authority.get(AUTHORITY_CERTIFICATE)),
    )


def parse_public_certificate(name: str, values: Mapping[str, bytes] | None) -> PublicCertificate:
    """Parse the public certificate in Secret ``name``, or say why it is unusable.

    ``values`` is None if that Secret does not exist. The zone validates the rest.
    """
    if values is None:
        return PublicCertificate(problem=f"there is no Secret {name}")
    chain, key = public_pair(values)
    try:
        certificates = x509.load_pem_x509_certificates(chain.encode())
    except ValueError, x509.InvalidVersion:
        return PublicCertificate(problem=f"Secret {name} has no PEM certificate in tls.crt")
    leaf = next((each for each in certificates if _fits(each, key.encode())), None)
    if leaf is None:
        return PublicCertificate(problem=f"Secret {name} lacks its unencrypted key in tls.key")
    digests = frozenset(each.fingerprint(hashes.SHA256()).hex() for each in certificates)
    return PublicCertificate(digests, leaf.not_valid_after_utc)


def public_pair(values: Mapping[str, bytes]) -> tuple[str, str]:
    """Return the chain and the key in a Secret's ``values``, with only what PEM may contain."""
    chain, key = (
        re.sub(rb"[^\n -~]", b"", values.get(name, b"")).decode()
        for name in (naming.TLS_CERTIFICATE_KEY, naming.TLS_PRIVATE_KEY)
    )
    return chain, key


def _certificate(pem: bytes | None) -> x509.Certificate | None:
    """Parse the first certificate in PEM data. Return None if it is missing or invalid."""
    try:
        return x509.load_pem_x509_certificate(pem or b"")
    except ValueError:
        return None


def _first(pem: bytes | None) -> str | None:
    """Return the SHA-256 fingerprint of the first certificate in PEM data, or None."""
    return next(iter(fingerprints(pem)), None)


def _fits(certificate: x509.Certificate, key: bytes) -> bool:
    """Return True if ``key`` is the certificate's private key, as unencrypted PEM."""
    try:
        # Only its public part is used, and checking an RSA key would delay every reconciliation.
        private = serialization.load_pem_private_key(key, None, unsafe_skip_rsa_key_validation=True)
        return private.public_key() == certificate.public_key()
    except ValueError, TypeError, UnsupportedAlgorithm:
        return False


def _is_issued_by(certificate: x509.Certificate, authority: bytes | None) -> bool:
    """Return True if the CA whose PEM certificate is ``authority`` signed this certificate."""
    parent = _certificate(authority)
    if parent is None:
        return False
    try:
        certificate.verify_directly_issued_by(parent)
    except ValueError, TypeError, InvalidSignature:
        return False
    return True


def _names(certificate: x509.Certificate) -> frozenset[str]:
    """Return the DNS names and IP addresses among a certificate's subject alternative names."""
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound, ValueError:
        return frozenset()
    addresses = map(str, names.get_values_for_type(x509.IPAddress))
    return frozenset(names.get_values_for_type(x509.DNSName)) | frozenset(addresses)


def _moment(text: str | None) -> datetime | None:
    """Parse an ISO 8601 time, by default in UTC. Return None if it is missing or invalid."""
    try:
        moment = datetime.fromisoformat(text or "")
    except ValueError:
        return None
    return moment if moment.tzinfo is not None else moment.replace(tzinfo=UTC)
