"""A zone's CA: created once, and loaded to issue certificates."""

import uuid
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from oned.base.errors import PeerError
from oned.net.pki.files import (
    AUTHORITY_CERTIFICATE,
    AUTHORITY_KEY,
    PRIVATE,
    PUBLIC,
    key_pem,
    load_certificates,
    load_key,
    write,
)
from oned.net.pki.peer import SCHEME, identities

AUTHORITY_DAYS = 3650
"""Ten years: replacing a CA means touching every server of the zone."""

WAITING = "waiting"
"""A file beside a CA that replaces a lost one, until the servers trust it."""

BACKDATED = timedelta(hours=1)
"""Certificates begin in the past, so that a server whose clock is behind accepts a new one."""


@dataclass(frozen=True, slots=True)
class Authority:
    """A zone's CA with its private key. Anyone who has the key can join the zone.

    Attributes:
        trusted: the certificates in ``ca.crt``: this CA, and a second one during a rotation.
        is_waiting: it replaces a lost CA, whose certificates stay in use for now.
    """

    zone_uuid: str
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey = field(repr=False)
    trusted: tuple[x509.Certificate, ...] = ()
    is_waiting: bool = False

    @property
    def certificate_pem(self) -> bytes:
        return self.certificate.public_bytes(serialization.Encoding.PEM)

    @property
    def trusted_pem(self) -> bytes:
        """The content of ``ca.crt`` for servers and clients."""
        return b"".join(ca.public_bytes(serialization.Encoding.PEM) for ca in self.trusted)

    @property
    def issuing_first_pem(self) -> bytes:
        """The trusted CA certificates in PEM, with this CA first.

        If this CA replaces a lost one and may not issue yet, the order of ``ca.crt`` is kept.
        """
        if self.is_waiting:
            return self.trusted_pem
        others = [ca for ca in self.trusted if ca != self.certificate]
        return self.certificate_pem + b"".join(
            ca.public_bytes(serialization.Encoding.PEM) for ca in others
        )


def create_authority(directory: Path, zone_uuid: str | None = None) -> Authority:
    """Create a zone's CA: ``ca.crt`` and ``ca.key`` (mode 0600) in ``directory``.

    Args:
        directory: created if missing.
        zone_uuid: the zone's UUID; None generates one.

    Raises:
        PeerError: a CA already exists (it is not touched), the UUID is invalid, or the files cannot
            be written.
    """
    zone_uuid = _zone_uuid(zone_uuid) if zone_uuid is not None else str(uuid.uuid4())
    for name in (AUTHORITY_CERTIFICATE, AUTHORITY_KEY):
        if (directory / name).exists():
            raise PeerError(
                f"{directory / name} exists: a CA is never overwritten. "
                "Use it, or choose an empty directory"
            )
    certificate, key = generate(zone_uuid)
    authority = Authority(zone_uuid, certificate, key, (certificate,))
    write(directory / AUTHORITY_CERTIFICATE, authority.certificate_pem, PUBLIC)
    write(directory / AUTHORITY_KEY, key_pem(key), PRIVATE)  # Its presence says that a CA is here.
    return authority


def generate(zone_uuid: str) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    """Generate a CA certificate and key in memory."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"zone {zone_uuid}"[:64])])
    start, end = validity(AUTHORITY_DAYS)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(start)
        .not_valid_after(end)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(key_usage(authority=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(
            x509.SubjectAlternativeName(
                [x509.UniformResourceIdentifier(f"{SCHEME}://{zone_uuid}/")]
            ),
            critical=False,
        )
        .sign(key, hashes.SHA256())
    )
    return certificate, key


def load_authority(directory: Path) -> Authority:
    """Load the CA that ``create_authority`` wrote.

    Raises:
        PeerError: a file is missing or unreadable, or the key does not match the certificate.
    """
    trusted = load_certificates(directory / AUTHORITY_CERTIFICATE)
    path = directory / AUTHORITY_KEY
    key = load_key(path)
    own = [ca for ca in trusted if ca.public_key() == key.public_key()]
    if not own:
        raise PeerError(f"{path} is not the key of {directory / AUTHORITY_CERTIFICATE}")
    return Authority(zone_of(own[0]), own[0], key, trusted, (directory / WAITING).exists())


def zone_of(certificate: x509.Certificate) -> str:
    """Return the zone UUID in a CA certificate.

    Raises:
        PeerError: the certificate names no zone.
    """
    for zone_uuid, name in identities(certificate):
        if not name:
            return zone_uuid
    raise PeerError(
        f"the CA names no zone (URI:{SCHEME}://<zone uuid>/): it was not made by oned pki"
    )


def _zone_uuid(text: str) -> str:
    """Return ``text`` unchanged if it is a UUID, and otherwise raise ``PeerError``."""
    try:
        uuid.UUID(text)
    except (ValueError, AttributeError) as error:
        raise PeerError(f"{text!r} is no uuid of a zone") from error
    return text


def validity(days: int) -> tuple[datetime, datetime]:
    """Return the start and end of a new certificate: an hour ago, and ``days`` from now."""
    now = datetime.now(UTC).replace(microsecond=0)
    return now - BACKDATED, now + timedelta(days=days)


def key_usage(*, authority: bool) -> x509.KeyUsage:
    """Return the KeyUsage extension of a CA (``authority``), or of a certificate that it issues."""
    return x509.KeyUsage(
        digital_signature=not authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=authority,
        crl_sign=authority,
        encipher_only=False,
        decipher_only=False,
    )
