"""Renews a server's certificates before they expire, and after a CA rotation.

Run this daily. A certificate is renewed in the last third of its validity, which lasts months, so
the CA's server may be down for a long time. A running server reloads the files without a restart.

A ``Source`` gives access to the CA: ``Here`` on this machine, and ``There`` on another server.
"""

import ssl
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from oned.base.errors import JoinError, PeerError
from oned.config import Config, Environment
from oned.net import pki
from oned.net.endpoint import located
from oned.net.pki import successions
from oned.net.pki.files import PRIVATE, PUBLIC, key_pem, load_certificates, load_key, write
from oned.net.pki.issuing import hosts_in
from oned.net.pki.validation import manual_advice
from oned.net.tls import load_chain
from oned.server import identity
from oned.server.enrolment import calls, messages
from oned.server.enrolment.calls import Address
from oned.server.enrolment.zone import Zone, api_hosts, check_clock

LIFE_LEFT = 1 / 3


class Source(Protocol):
    """Access to the zone's CA."""

    def authorities(self) -> bytes:
        """Return the trusted CAs (PEM), the issuing one first."""
        ...

    def certify(self, question: messages.CertificateRequest) -> messages.Certified:
        """Issue a certificate for this server."""
        ...


@dataclass(frozen=True, slots=True)
class Here:
    """The CA is on this machine."""

    zone: Zone

    def authorities(self) -> bytes:
        """Return the local CA's trusted certificates (PEM), the issuing one first."""
        return pki.load_authority(self.zone.authority).issuing_first_pem

    def certify(self, question: messages.CertificateRequest) -> messages.Certified:
        """Sign this server's request locally.

        Raise ``JoinError`` if it is no member of the zone.
        """
        name = self.zone.environment.server_name
        certified = self.zone.certify(name, question)
        if certified is None:
            zone_id = identity.zone_id(self.zone.database)
            raise JoinError(f"{name} is no member of the zone: see 'onezone show {zone_id}'")
        return certified


@dataclass(frozen=True, slots=True)
class There:
    """The CA is on another server, which authenticates this one by its certificate or latest key.

    Attributes:
        vouched: SHA-256 of a new CA that the administrator vouches for, or an empty string.
    """

    address: Address
    directory: Path
    name: str
    vouched: str = ""

    def authorities(self) -> bytes:
        """Fetch the trusted CAs (PEM), the issuing one first, also after missed rotations.

        If this server's certificate is usable, present it too, so that the CA records its key.
        """
        known = self._trusted()
        if self.vouched:
            known += (self._fetch_vouched(),)
        descendants = successions.follow(known, calls.get_successions(self.address))
        text = calls.get_authorities(self.address, _trusting(descendants))
        if is_usable(self._certificate, x509.load_pem_x509_certificates(text)):
            with suppress(JoinError):  # Its clock may differ. The next run tries again.
                calls.get_authorities(self.address, self._context(descendants))
        return text

    def certify(self, question: messages.CertificateRequest) -> messages.Certified:
        """Send a signing request to the CA, and return the answer.

        If this server's peer certificate is unusable, first replace its file with a valid one.
        """
        trusted = self._trusted()
        path = messages.CERTIFICATE
        if not is_usable(self._certificate, trusted):
            self._return(_trusting(trusted))
        return calls.call(self.address, self._context(trusted), path, question, messages.Certified)

    def sealing_files(self) -> dict[str, bytes]:
        """Fetch the zone's files for sealing (encrypting) backups, by name."""
        return calls.get_sealing_files(self.address, self._context(self._trusted()))

    @property
    def _certificate(self) -> Path:
        """The path of this server's peer certificate."""
        return self.directory / f"{self.name}.crt"

    def _trusted(self) -> tuple[x509.Certificate, ...]:
        """Return the CAs in this server's ``ca.crt``."""
        return load_certificates(self.directory / pki.AUTHORITY_CERTIFICATE)

    def _fetch_vouched(self) -> x509.Certificate:
        """Fetch the CA certificate whose fingerprint the administrator gave with ``--trust``.

        Raises ``JoinError`` if the other server does not have it, or it belongs to another zone.
        """
        authority = calls.find_authority(self.address, self.vouched)
        if pki.zone_of(authority) != pki.identity(self._certificate).zone_uuid:
            raise JoinError(f"{self.address} has the CA of another zone than {self._certificate}")
        return authority

    def _return(self, context: ssl.SSLContext) -> None:
        """Replace the unusable peer certificate with a new one for the same key.

        The CA recognises the server by that key. Raise ``JoinError`` if it refuses.
        """
        request = pki.create_request(load_key(self._certificate.with_suffix(".key")))
        question = messages.ReturnRequest(self.name, request)
        try:
            answer = calls.call(
                self.address, context, messages.RETURN, question, messages.Certified
            )
        except JoinError as error:
            end = load_certificates(self._certificate)[0].not_valid_after_utc
            fault = f"expired at {end}" if end <= datetime.now(UTC) else "is not valid"
            raise JoinError(
                f"{self._certificate} {fault}, and {error}. If this server"
                f" is a member: {manual_advice(self.name)} {pki.clock_advice()}"
            ) from None
        write(self._certificate, _valid_now(answer, self._certificate), PUBLIC)

    def _context(self, trusted: Sequence[x509.Certificate]) -> ssl.SSLContext:
        """Return a TLS client context that trusts these CAs, and presents the peer certificate."""
        context = _trusting(trusted)
        load_chain(context, self._certificate, self._certificate.with_suffix(".key"))
        return context


def _trusting(authorities: Sequence[x509.Certificate]) -> ssl.SSLContext:
    """Return a TLS client context that trusts only these CAs."""
    return calls.trusting(b"".join(ca.public_bytes(Encoding.PEM) for ca in authorities).decode())


def is_usable(path: Path, trusted: Sequence[x509.Certificate]) -> bool:
    """Whether a peer certificate matches its key, and is valid now under one of these CAs."""
    certificate = load_certificates(path)[0]
    now = datetime.now(UTC)
    return (
        certificate.not_valid_before_utc <= now < certificate.not_valid_after_utc
        and any(now < ca.not_valid_after_utc and pki.has_issued(ca, certificate) for ca in trusted)
        and _has_key(path)
    )


def _has_key(path: Path) -> bool:
    """Return True if the certificate at ``path`` matches the ``.key`` file beside it.

    A crash during a renewal can leave them mismatched.
    """
    try:
        key = load_key(path.with_suffix(".key"))
    except PeerError:
        return False
    return key.public_key() == load_certificates(path)[0].public_key()


def is_due(certificate: x509.Certificate, issuing: x509.Certificate, now: datetime) -> bool:
    """Return True if a certificate needs renewal.

    It does in the last third of its validity, before its validity begins, or if it was not issued
    by the CA ``issuing``.
    """
    begun = certificate.not_valid_before_utc
    end = certificate.not_valid_after_utc
    is_old = end - now < (end - begun) * LIFE_LEFT
    return is_old or now < begun or not pki.has_issued(issuing, certificate)


def find_source(
    config: Config,
    environment: Environment,
    authority: Path,
    address: Address | None,
    vouched: str = "",
) -> Source:
    """Find the zone's CA, on this machine or on another member.

    Args:
        config: oned.conf.
        environment: this server's identity.
        authority: the local directory that would have the CA's key.
        address: the CA's port; None to search for it.
        vouched: SHA-256 of a new CA that the administrator says to trust, or "".

    Raises:
        OnedError: no server has it. The message quotes each server's answer.
    """
    refusals = []
    for source in possible_sources(config, environment, authority, address, vouched):
        try:
            source.authorities()
        except JoinError as error:
            refusals.append(str(error))
        else:
            return source
    raise JoinError("\n".join(refusals) or "this server is in no zone yet: nobody has its CA")


def possible_sources(
    config: Config,
    environment: Environment,
    authority: Path,
    address: Address | None = None,
    vouched: str = "",
) -> list[Source]:
    """Return the places where the CA may be, without contacting any. See ``find_source``.

    That is ``address`` if given, else the local CA if its key is here, else all other members.
    A solo server has only its own.
    Raise ``JoinError`` if that local CA is another zone's.
    """
    directory = config.peer.directory
    name = environment.server_name
    own = directory / f"{name}.crt"
    if config.federation.solo:
        has_authority = (authority / pki.AUTHORITY_KEY).exists()
        return [Here(Zone(config, environment, authority))] if has_authority else []
    if address is None and (authority / pki.AUTHORITY_KEY).exists():
        if pki.load_authority(authority).zone_uuid != pki.identity(own).zone_uuid:
            raise JoinError(f"{authority} is the CA of another zone than {own}")
        return [Here(Zone(config, environment, authority))]
    places = [address] if address else _members(environment)
    return [There(place, directory, name, vouched) for place in places]


def _members(environment: Environment) -> Iterator[Address]:
    """Yield the address that the CA's port would have on each other member's machine."""
    for member in identity.members(environment).members:
        if member.name != environment.server_name:
            yield Address(member.peer_endpoint.rpartition(":")[0].strip("[]"))


def renew(
    config: Config, environment: Environment, source: Source, now: datetime | None = None
) -> list[Path]:
    """Renew the certificates that are due, and update the trusted CAs.

    Returns:
        The certificates that were replaced.

    Raises:
        OnedError: this machine's clock differs from the zone's time, the CA refuses or is
            unreachable, or a file cannot be written. Files that were already replaced stay so.
    """
    check_clock(environment.var / "one.db")
    return replace_due(config, environment, source, now or datetime.now(UTC))


def replace_due(
    config: Config, environment: Environment, source: Source, now: datetime
) -> list[Path]:
    """Update the trusted CAs, renew the certificates that are due, and return their paths.

    The API's certificate is also issued if it is missing or lacks a current host name, but is left
    alone if a foreign CA issued it. A solo server has only that one. Unlike ``renew``, this does
    not first check that this machine's clock can be trusted.
    """
    text = source.authorities()
    trusted = tuple(x509.load_pem_x509_certificates(text))
    known = set(trusted)
    renewed = []
    if not config.federation.solo:
        own = config.peer.directory / f"{environment.server_name}.crt"
        authority = own.with_name(pki.AUTHORITY_CERTIFICATE)
        known.update(load_certificates(authority))
        _trust(authority, text, trusted)
        if is_due(load_certificates(own)[0], trusted[0], now) or not _has_key(own):
            _replace(source, own, own.with_suffix(".key"), api=False)
            renewed.append(own)
            source.authorities()  # Once the CA has seen the new key, the former one counts no more.
    files = config.api_tls
    if files.authority and (not files.authority.exists() or _is_from_zone(files.authority, known)):
        _trust(files.authority, text, trusted)
    current = load_certificates(files.certificate)[0] if files.certificate.exists() else None
    if current and current.issuer not in {issuer.subject for issuer in known}:
        return renewed  # Another CA has issued it.
    if unnamed_hosts(config, environment):
        _add_hosts(source, files.certificate, files.key)
    if current is None or is_due(current, trusted[0], now):
        _replace(source, files.certificate, files.key, api=True)
    if load_certificates(files.certificate)[0] != current:
        renewed.append(files.certificate)
    return renewed


def unnamed_hosts(config: Config, environment: Environment) -> list[str]:
    """Return the DNS names and IPs of this server and its zone that the API's certificate lacks.

    Returns [] if there is no such certificate, or this server is neither solo nor a member.
    """
    member = identity.members(environment).named(environment.server_name)
    if not config.api_tls.certificate.exists() or not (member or config.federation.solo):
        return []
    named = {host.lower() for host in hosts_in(load_certificates(config.api_tls.certificate)[0])}
    endpoint = member.endpoint if member else located(environment, config).server_endpoint
    wanted = api_hosts(config, environment.var / "one.db", (urlsplit(endpoint).hostname or "",))
    return [host for host in wanted if not {host, f"*.{host.partition('.')[2]}"} & named]


def _add_hosts(source: Source, certificate: Path, key_path: Path) -> None:
    """Have the CA add this server's current DNS names and IPs to the API's certificate.

    The file is replaced only if the new certificate has all the former names, and more. The key
    stays, which proves that the other names in the certificate are this server's too.
    """
    request = pki.create_request(load_key(key_path))
    replaces = certificate.read_text(encoding="ascii")
    text = _certified(source, messages.CertificateRequest(request, True, replaces), certificate)
    before = load_certificates(certificate)[0]
    after = x509.load_pem_x509_certificate(text)
    if set(hosts_in(after)) > set(hosts_in(before)):
        write(certificate, text, PUBLIC)


def _trust(path: Path, text: bytes, trusted: Sequence[x509.Certificate]) -> None:
    """Write the CA bundle ``text`` to ``path``, unless that has exactly the ``trusted`` CAs."""
    if not path.exists() or set(load_certificates(path)) != set(trusted):
        write(path, text, PUBLIC)


def _is_from_zone(path: Path, known: set[x509.Certificate]) -> bool:
    """Return True if a certificate in the file names one of the ``known`` CAs as its issuer.

    Only names are compared, so the zone's former CAs, which had the same name, count too.
    """
    names = {authority.subject for authority in known}
    return any(certificate.issuer in names for certificate in load_certificates(path))


def _replace(source: Source, certificate: Path, key_path: Path, *, api: bool) -> None:
    """Create a key, get a peer or ``api`` certificate for it from the CA, and write both.

    Between the two writes, readers see a mismatched pair.
    """
    key = pki.create_key()
    replaces = certificate.read_text(encoding="ascii") if api and certificate.exists() else ""
    question = messages.CertificateRequest(pki.create_request(key), api, replaces)
    text = _certified(source, question, certificate)
    write(key_path, key_pem(key), PRIVATE)
    write(certificate, text, PUBLIC)


def _certified(source: Source, question: messages.CertificateRequest, certificate: Path) -> bytes:
    """Request a certificate, and return it (PEM). Raise ``JoinError`` unless it is valid now.

    ``certificate``, the file that it will replace, is only named in the error.
    """
    return _valid_now(source.certify(question), certificate)


def _valid_now(certified: messages.Certified, certificate: Path) -> bytes:
    """Return the newly issued certificate (PEM), or raise ``JoinError`` unless it is valid now.

    ``certificate``, the file that it will replace, is only named in the error.
    """
    new = x509.load_pem_x509_certificate(certified.certificate.encode())
    begin = new.not_valid_before_utc
    end = new.not_valid_after_utc
    if not begin <= datetime.now(UTC) < end:
        raise JoinError(
            f"{certificate} stays, because the new one is valid from {begin} to {end}: check the"
            f" clock of the CA's server. {pki.clock_advice()}"
        )
    return certified.certificate.encode()
