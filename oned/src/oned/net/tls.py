"""TLS contexts for a server's ports, with hot reload of certificates.

The files are polled every ``RELOAD_SECONDS``. New handshakes use the current certificate and open
connections are kept, so rotation needs no restart. A pair that is half written, mismatched
or not valid now is rejected, and the previous one stays in use.

Removing a CA is the only form of revocation, so it closes the peer connections that trusted it.
"""

import asyncio
import os
import ssl
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, Any

import structlog
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from oned.agent import pem
from oned.base.background import Supervisor, until_tick
from oned.base.errors import PeerError
from oned.net import pki
from oned.net.pki.files import check_pair, key_pem

__all__ = [
    "Certificates",
    "Material",
    "Renewable",
    "load_api",
    "load_chain",
    "load_chain_from_memory",
    "load_issuer",
    "load_peer",
]

RELOAD_SECONDS = 2.0
"""The polling interval. A poll costs a few calls of stat."""

_TIME_FORMAT = "%Y-%m-%dT%H:%M:%SZ"

_log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class Material:
    """A validated certificate, its trusted CAs, and the TLS contexts built from them.

    Attributes:
        server: the context for accepting connections.
        client: the context for opening connections.
        fingerprint: SHA-256 of the certificate.
        authorities: SHA-256 of each trusted CA; empty if the system's CAs are used.
        issuer: of the known CAs that the certificate depends on, the one that expires first.
        authorities_pem: the certificates of ``authorities``, and nothing else that their file has.
    """

    server: ssl.SSLContext
    client: ssl.SSLContext
    fingerprint: str
    not_before: datetime
    not_after: datetime
    authorities: tuple[str, ...]
    issuer: x509.Certificate | None = None
    authorities_pem: bytes = b""


class Renewable(ssl.SSLContext):
    """A context that delegates each handshake to the current context.

    A CA cannot be removed from a context, and a listening socket keeps the context that it was
    opened with.
    """

    current: ssl.SSLContext

    def wrap_bio(self, *arguments: Any, **options: Any) -> ssl.SSLObject:
        """Create the TLS object of a new connection from the ``current`` context."""
        return self.current.wrap_bio(*arguments, **options)


class Certificates:
    """Keeps one of this server's certificates current with its files.

    Args:
        which: ``api`` or ``peer``, for logs and metrics.
        files: the files to watch, the certificate first.
        load: reads and validates them.
        is_optional: begin without a certificate if they are missing or invalid.

    Raises:
        PeerError: the files are invalid now. Later, invalid files are only logged and ignored.
    """

    def __init__(
        self,
        which: str,
        files: tuple[Path, ...],
        load: Callable[[], Material],
        *,
        is_optional: bool = False,
    ) -> None:
        self.which = which
        self.server = Renewable(ssl.PROTOCOL_TLS_SERVER)
        self.client = Renewable(ssl.PROTOCOL_TLS_CLIENT)
        self._files = files
        self._load = load
        self._seen = self._signature()
        self._refused = ""
        try:
            self._material = load()
        except PeerError as error:
            if not is_optional:
                raise
            self._material = _no_material()
            self._refused = str(error) if os.path.exists(files[0]) else ""  # noqa: PTH110
        self._use(self._material)
        self._tasks = Supervisor()
        self._tracked: dict[asyncio.Transport, set[bytes]] = {}

    def start(self) -> None:
        """Start watching the files."""
        self._tasks.keep(f"certificates {self.which}", self._watch)

    async def stop(self) -> None:
        """Stop watching. Safe to call without ``start``."""
        await self._tasks.stop()

    def report(self) -> dict[str, Any]:
        """Return the certificate's section of ``/status``, which has no secrets."""
        issuer = self._material.issuer
        return {
            "fingerprint": self._material.fingerprint,
            "not_before": self._material.not_before.strftime(_TIME_FORMAT),
            "not_after": self._material.not_after.strftime(_TIME_FORMAT),
            "authorities": list(self._material.authorities),
            "issuer": issuer
            and {
                "not_before": issuer.not_valid_before_utc.strftime(_TIME_FORMAT),
                "not_after": issuer.not_valid_after_utc.strftime(_TIME_FORMAT),
            },
            "refused": bool(self._refused),
        }

    @property
    def is_loaded(self) -> bool:
        """Whether there is a certificate. An optional one may still be missing."""
        return bool(self._material.fingerprint)

    @property
    def authorities_pem(self) -> bytes:
        """The trusted CAs' certificates; empty if the system's CAs are used."""
        return self._material.authorities_pem

    def has_expired(self) -> bool:
        """Whether the certificate in use has expired, by this machine's clock."""
        return self._material.not_after <= datetime.now(UTC)

    def track(self, transport: asyncio.Transport) -> None:
        """Register a connection, to be closed if a CA trusted in its handshake is removed later.

        Raises:
            PeerError: such a CA has already been removed.
        """
        trusted = _trusted(transport.get_extra_info("ssl_object").context)
        if not trusted <= _trusted(self._material.server):
            raise PeerError("a CA was removed since this connection was opened")
        self._tracked[transport] = trusted

    def _close_revoked(self) -> None:
        """Abort the tracked connections that trusted a removed CA, and forget the closed ones."""
        current = _trusted(self._material.server)
        for transport, trusted in list(self._tracked.items()):
            if transport.is_closing():
                del self._tracked[transport]
            elif not trusted <= current:
                transport.abort()

    def look(self) -> None:
        """Reload the certificate if its files have changed, or were rejected last time.

        If they are invalid, the previous certificate stays in use.
        """
        signature = self._signature()
        if signature == self._seen and not self._refused:  # a refusal may be the clock's fault
            return
        try:
            material = self._load_valid()
        except (PeerError, ValueError) as error:  # certificates are parsed lazily
            if self._signature() == signature:
                self._refuse(signature, str(error))
            return
        if self._signature() != signature:
            return  # they changed during the read, which may have mixed old and new files
        self._seen = signature
        self._refused = ""
        self._material = material
        self._use(material)
        _log.info(
            "certificate loaded",
            which=self.which,
            fingerprint=material.fingerprint,
            not_after=material.not_after.isoformat(),
            authorities=len(material.authorities),
        )

    def _load_valid(self) -> Material:
        """Load the files, and return the certificate with its TLS contexts.

        Raise ``PeerError`` if they are invalid, or if the new certificate's validity has not begun
        while the current one's has.
        """
        material = self._load()
        if self._material.not_before <= datetime.now(UTC) < material.not_before:
            raise PeerError(f"it is valid only from {material.not_before}. {pki.clock_advice()}")
        return material

    def _refuse(self, signature: tuple[object, ...], reason: str) -> None:
        """Record why the files were rejected, and log it once for each version (``signature``)."""
        if signature != self._seen:
            _log.error("certificate refused, the one before stays", which=self.which, error=reason)
        self._seen = signature
        self._refused = reason

    def _use(self, material: Material) -> None:
        """Make new handshakes use the TLS contexts of ``material``."""
        self.server.current = material.server
        self.client.current = material.client

    def _signature(self) -> tuple[object, ...]:
        """Return a value that changes when a file is written or replaced, or a link moves."""
        stats: list[object] = []
        for path in self._files:
            try:
                stat = path.stat()
            except OSError:
                stats.append(None)
            else:
                stats.append((stat.st_dev, stat.st_ino, stat.st_mtime_ns, stat.st_size))
        return tuple(stats)

    async def _watch(self) -> None:
        """Periodically reload changed files, and close connections that trusted a removed CA."""
        loop = asyncio.get_running_loop()
        while True:
            await asyncio.sleep(until_tick(RELOAD_SECONDS))
            # Use a thread, because the disk may hang.
            await loop.run_in_executor(None, self.look)
            self._close_revoked()


def _no_material() -> Material:
    """Return what stands for a missing certificate: contexts with which no handshake succeeds."""
    server, client = map(ssl.SSLContext, (ssl.PROTOCOL_TLS_SERVER, ssl.PROTOCOL_TLS_CLIENT))
    never = datetime.max.replace(tzinfo=UTC)
    return Material(server, client, "", never, never, ())


def _trusted(context: ssl.SSLContext) -> set[bytes]:
    """Return the CA certificates that a context trusts, in DER."""
    return set(context.get_ca_certs(binary_form=True))


def load_peer(directory: Path, name: str, zone_uuid: str | None = None) -> Material:
    """Build contexts for mutual TLS 1.3 from ``ca.crt``, ``<name>.crt`` and ``<name>.key``.

    Args:
        directory: has the files.
        name: this server's name.
        zone_uuid: the zone that the certificate must name; None for any.

    Raises:
        PeerError: a file is missing, has expired or does not match the others.
    """
    certificate_path = directory / f"{name}.crt"
    key_path = directory / f"{name}.key"
    authority_path = directory / pki.AUTHORITY_CERTIFICATE
    certificate, peer = pki.read_server(certificate_path, key_path, authority_path, name)
    if zone_uuid is not None and peer.zone_uuid != zone_uuid:
        raise PeerError(f"{certificate_path} is of zone {peer.zone_uuid}, this server of another")
    server, client = (
        _build_context(protocol, authority_path)
        for protocol in (ssl.PROTOCOL_TLS_SERVER, ssl.PROTOCOL_TLS_CLIENT)
    )
    for context in (server, client):
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.check_hostname = False  # the identity is the URI, see oned.net.pki
        context.verify_mode = ssl.CERT_REQUIRED
        load_chain(context, certificate_path, key_path)
    # Disable session resumption, which would skip the certificate check.
    server.num_tickets = 0
    return _material(server, client, certificate, pki.read_authorities(authority_path))


def load_api(certificate_path: Path, key_path: Path, authority_path: Path | None) -> Material:
    """Build TLS 1.2+ contexts for the API port, and for its clients.

    Args:
        certificate_path: the certificate and its chain.
        key_path: its key, of any type.
        authority_path: the CAs that clients verify it with; None for the system's.

    Raises:
        PeerError: a file is missing, has expired or does not match the others.
    """
    certificate, *chain = pki.read_authorities(certificate_path)
    if certificate.not_valid_after_utc <= datetime.now(UTC):
        end = certificate.not_valid_after_utc
        raise PeerError(f"{certificate_path} expired at {end}. {pki.clock_advice()}")
    server = _build_context(ssl.PROTOCOL_TLS_SERVER, None)
    load_chain(server, certificate_path, key_path)
    client = _build_context(ssl.PROTOCOL_TLS_CLIENT, authority_path)
    # Trust every certificate in the file, even if it is not a root. A new CA may be cross-signed by
    # its predecessor.
    client.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    authorities: Sequence[x509.Certificate] = ()
    if authority_path is None:
        client.load_default_certs(ssl.Purpose.SERVER_AUTH)
    else:
        authorities = pki.read_authorities(authority_path)
    return _material(server, client, certificate, authorities, chain)


def load_issuer(directory: Path) -> Material:
    """Build a TLS 1.3 context for the CA's port. Client certificates are optional.

    Args:
        directory: has the CA. The port's certificate is created here, in memory.

    Raises:
        PeerError: the CA is missing or invalid.
    """
    authority = pki.load_authority(directory)
    key = pki.create_key()
    text = pki.sign_issuer(authority, key.public_key())
    context = _build_context(ssl.PROTOCOL_TLS_SERVER, directory / pki.AUTHORITY_CERTIFICATE)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.verify_mode = ssl.CERT_OPTIONAL
    context.num_tickets = 0
    load_chain_from_memory(context, text + key_pem(key), directory)
    certificate = x509.load_pem_x509_certificate(text)
    return _material(context, context, certificate, authority.trusted)


def load_chain_from_memory(
    context: ssl.SSLContext, chain: bytes, directory: Path | None = None
) -> None:
    """Load a certificate and its key, both in the PEM ``chain``, into ``context``.

    OpenSSL reads keys only from files, so they pass through an unnamed one: in memory if possible,
    and otherwise in ``directory``.
    """
    with _anonymous_file(directory) as file:
        file.write(chain)
        file.flush()
        context.load_cert_chain(f"/proc/self/fd/{file.fileno()}")


def _anonymous_file(directory: Path | None) -> IO[bytes]:
    """Open a file in memory or, without ``memfd_create``, an unnamed one in ``directory``."""
    if hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create("ca"), "wb")
    return tempfile.TemporaryFile(dir=directory)


def _material(
    server: ssl.SSLContext,
    client: ssl.SSLContext,
    certificate: x509.Certificate,
    authorities: Sequence[x509.Certificate],
    chain: Sequence[x509.Certificate] = (),
) -> Material:
    """Bundle two TLS contexts with the fingerprints and dates of a certificate and its CAs."""
    return Material(
        server=server,
        client=client,
        fingerprint=pki.fingerprint(certificate),
        not_before=certificate.not_valid_before_utc,
        not_after=certificate.not_valid_after_utc,
        authorities=tuple(map(pki.fingerprint, authorities)),
        issuer=_first_to_expire(certificate, authorities, chain),
        authorities_pem=b"".join(ca.public_bytes(Encoding.PEM) for ca in authorities),
    )


def _first_to_expire(
    certificate: x509.Certificate,
    trusted: Sequence[x509.Certificate],
    chain: Sequence[x509.Certificate],
) -> x509.Certificate | None:
    """Follow a certificate's issuers up to a trusted CA, and return the one that expires first.

    Returns None if neither ``trusted`` nor ``chain`` has its issuer. A CA that is still trusted
    after a rotation, but no longer issues, does not count.
    """
    path = [certificate]
    while path[-1] not in trusted and (
        issuers := [
            ca for ca in (*trusted, *chain) if ca not in path and pki.has_issued(ca, path[-1])
        ]
    ):
        path.append(max(issuers, key=lambda ca: ca.not_valid_after_utc))
    return min(path[1:], key=lambda ca: ca.not_valid_after_utc, default=None)


def _build_context(protocol: int, authority_path: Path | None) -> ssl.SSLContext:
    """Return a TLS 1.2+ context that trusts the CAs in ``authority_path``, if that is given.

    Raise ``PeerError`` if the file is missing or unusable.
    """
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if authority_path is not None:
        try:
            context.load_verify_locations(cafile=str(authority_path))
        except FileNotFoundError as error:
            raise PeerError(f"{authority_path} is missing") from error
        except (OSError, ssl.SSLError) as error:
            raise PeerError(f"{authority_path} {pem.certificate_fault(authority_path)}") from error
    return context


def load_chain(context: ssl.SSLContext, certificate_path: Path, key_path: Path) -> None:
    """Load a certificate and its unencrypted key into ``context``, or raise ``PeerError``."""
    try:
        # Without a password OpenSSL would ask on the terminal, and a daemon would hang there.
        context.load_cert_chain(str(certificate_path), str(key_path), password="")
    except OSError as error:
        check_pair(certificate_path, key_path)
        raise PeerError(f"{certificate_path} and {key_path} are unusable: {error}") from error
