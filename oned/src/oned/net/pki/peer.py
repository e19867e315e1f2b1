"""The identity in a peer certificate, and its verification after a handshake."""

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, unquote, urlsplit

from cryptography import x509

from oned.base.errors import PeerError
from oned.net.pki.files import load_certificate

if TYPE_CHECKING:
    from collections.abc import Mapping

SCHEME = "onezone"

ISSUER_SCHEME = "onezone-ca"
"""The URI scheme in the certificate of the CA's port."""


@dataclass(frozen=True, slots=True)
class PeerIdentity:
    """The zone and the server that a certificate identifies."""

    zone_uuid: str
    name: str

    def __str__(self) -> str:
        return f"{SCHEME}://{self.zone_uuid}/{quote(self.name, safe='')}"


def identity(certificate: Path | Mapping[str, Any]) -> PeerIdentity:
    """Return the zone and the server that a certificate identifies.

    Args:
        certificate: a PEM file, or the result of ``getpeercert()``. The chain is not verified here,
            so the handshake must have done that.

    Raises:
        PeerError: the certificate does not name exactly one server.
    """
    if isinstance(certificate, Path):
        where = str(certificate)
        named = identities(load_certificate(certificate))
    else:
        where = "the peer's certificate"
        named = [
            parsed
            for kind, value in certificate.get("subjectAltName", ())
            if kind == "URI" and (parsed := _parse_uri(value)) is not None
        ]
    servers = [PeerIdentity(zone_uuid, name) for zone_uuid, name in named if name]
    if len(servers) != 1:
        raise PeerError(
            f"{where} names {len(servers)} servers, not one, as "
            f"URI:{SCHEME}://<zone uuid>/<server name>: issue it with oned pki"
        )
    return servers[0]


def verify(
    peercert: Mapping[str, Any] | None, *, zone_uuid: str, name: str | None = None
) -> PeerIdentity:
    """Return the peer's identity, after checking its zone, and its ``name`` if that is given.

    Both ends must call this after the handshake. The chain alone does not distinguish two zones
    that share a CA, or one server from another.

    Raises:
        PeerError: the peer has no certificate, or one of another zone or server.
    """
    if not peercert:
        raise PeerError("the peer showed no certificate")
    peer = identity(peercert)
    if peer.zone_uuid != zone_uuid:
        raise PeerError(f"the peer is {peer}, of another zone than ours, {zone_uuid}")
    if name is not None and peer.name != name:
        raise PeerError(
            f"the peer is server {peer.name}, where {name} was expected: its certificate must have"
            " the name that it has in the zone"
        )
    return peer


def is_issuer(certificate: Mapping[str, Any]) -> bool:
    """Return True if a verified certificate is that of the port on which the CA serves requests."""
    names = certificate.get("subjectAltName", ())
    return any(kind == "URI" and value.startswith(f"{ISSUER_SCHEME}://") for kind, value in names)


def identities(certificate: x509.Certificate) -> list[tuple[str, str]]:
    """Return (zone UUID, server name) for each ``onezone://`` URI. A CA's has an empty name."""
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    uris = names.get_values_for_type(x509.UniformResourceIdentifier)
    return [parsed for uri in uris if (parsed := _parse_uri(uri)) is not None]


def _parse_uri(uri: str) -> tuple[str, str] | None:
    """Split ``onezone://<zone uuid>/<server name>`` into those two; None for any other URI."""
    parts = urlsplit(uri)
    if parts.scheme != SCHEME or not parts.netloc or parts.query or parts.fragment:
        return None
    return parts.netloc, unquote(parts.path.removeprefix("/"))
