"""The CA's record of each server's latest key: one file per server, beside the CA's key.

It identifies a server whose certificate has expired, or is from a CA that was replaced.
"""

from pathlib import Path

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from oned.base.errors import PeerError
from oned.net.pki.files import PRIVATE, write
from oned.net.pki.issuing import server_name
from oned.net.pki.requests import key_fingerprint

FOLDER = "servers"


class _Latest(msgspec.Struct, frozen=True):
    """The record of one server. Keys are given as their SHA-256.

    Attributes:
        end: when the key's certificate expires, in seconds since 1970.
        server_id: tells a removed server from a later one of its name; None if it is not known yet.
        former: the key that asked for ``key``. It counts until ``key`` is used, because the answer
            may have been lost.
    """

    key: str
    end: int
    server_id: int | None = None
    former: str = ""


class LatestKeys:
    """The records in a CA's directory. Methods that write raise ``PeerError`` if they cannot."""

    def __init__(self, authority_directory: Path) -> None:
        self._folder = authority_directory / FOLDER

    def note_issued(
        self,
        name: str,
        certificate: x509.Certificate,
        server_id: int | None = None,
        replaced: x509.Certificate | None = None,
    ) -> None:
        """Store the key of a new certificate as the latest of the server ``name``.

        ``replaced`` is the certificate with which the server asked. Its key stays acceptable until
        the new one is used.
        """
        former = _key_of(replaced) if replaced else ""
        latest = _Latest(_key_of(certificate), _end(certificate), server_id, former)
        if latest != self._read(name):
            write(self._path(name), msgspec.json.encode(latest), PRIVATE)

    def note_used(self, name: str, certificate: x509.Certificate, server_id: int) -> None:
        """Record a valid certificate that a member has presented, unless a later one is known."""
        latest = self._read(name)
        if not latest or latest.key == _key_of(certificate) or latest.end < _end(certificate):
            self.note_issued(name, certificate, server_id)

    def is_latest(self, name: str, key: ec.EllipticCurvePublicKey, server_id: int) -> bool:
        """Return True if ``key`` is the latest key recorded for the server ``name``.

        The previous key also counts until the latest has been used. A record with another
        ``server_id`` never matches.
        """
        latest = self._read(name)
        return (
            latest is not None
            and latest.server_id in (None, server_id)
            and key_fingerprint(key) in (latest.key, latest.former)
        )

    def _read(self, name: str) -> _Latest | None:
        """Return a server's record, or None if its file is missing, unreadable or damaged."""
        try:
            return msgspec.json.decode(self._path(name).read_bytes(), type=_Latest)
        except OSError, msgspec.MsgspecError:
            return None

    def _path(self, name: str) -> Path:
        """Return the path of a server's record. Raise ``PeerError`` if the name is invalid."""
        return self._folder / f"{server_name(name)}.json"


def _key_of(certificate: x509.Certificate) -> str:
    """Return the SHA-256 of a certificate's public key. Raise ``PeerError`` unless it is EC."""
    if not isinstance(key := certificate.public_key(), ec.EllipticCurvePublicKey):
        raise PeerError("a server's certificate must have an elliptic curve key")
    return key_fingerprint(key)


def _end(certificate: x509.Certificate) -> int:
    """Return when a certificate expires, in seconds since the epoch."""
    return int(certificate.not_valid_after_utc.timestamp())
