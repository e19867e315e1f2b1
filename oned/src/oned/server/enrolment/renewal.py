"""Renews a server's certificates before they expire, and after a CA rotation.

Run this daily. A certificate is renewed in the last third of its validity, which lasts months, so
the CA's server may be down for a long time. A running server reloads the files without a restart.
"""

from __future__ import annotations

import ssl
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol

from cryptography import x509

from oned.config import Config, Environment
from oned.errors import JoinError
from oned.net import pki
from oned.net.pki.files import PRIVATE, PUBLIC, key_pem, load_certificates, write
from oned.server import identity
from oned.server.enrolment import calls, messages
from oned.server.enrolment.calls import Address
from oned.server.enrolment.zone import Zone, check_clock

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
        return pki.load_authority(self.zone.authority).issuing_first_pem

    def certify(self, question: messages.CertificateRequest) -> messages.Certified:
        name = self.zone.environment.server_name
        certified = self.zone.certify(name, question)
        if certified is None:
            zone_id = identity.zone_id(self.zone.database)
            raise JoinError(f"{name} is no member of the zone: see 'onezone show {zone_id}'")
        return certified


@dataclass(frozen=True, slots=True)
class There:
    """The CA is on another server, which authenticates this one by its current certificate."""

    address: Address
    directory: Path
    name: str

    def authorities(self) -> bytes:
        return calls.get_authorities(self.address, self._context())

    def certify(self, question: messages.CertificateRequest) -> messages.Certified:
        path = messages.CERTIFICATE
        return calls.call(self.address, self._context(), path, question, messages.Certified)

    def _context(self) -> ssl.SSLContext:
        trusted = (self.directory / pki.AUTHORITY_CERTIFICATE).read_text(encoding="ascii")
        context = calls.trusting(trusted)
        pair = (self.directory / f"{self.name}.{kind}" for kind in ("crt", "key"))
        context.load_cert_chain(*map(str, pair))
        return context


def is_due(certificate: x509.Certificate, issuing: x509.Certificate, now: datetime) -> bool:
    """Whether to renew a certificate: it is not valid for long, or another CA issues now."""
    begun, end = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    is_old = end - now < (end - begun) * LIFE_LEFT
    return is_old or now < begun or not pki.has_issued(issuing, certificate)


def find_source(
    config: Config, environment: Environment, authority: Path, address: Address | None
) -> Source:
    """Find the zone's CA, on this machine or on another member.

    Args:
        config: oned.conf.
        environment: this server's identity.
        authority: the local directory that would have the CA's key.
        address: the CA's port; None to search for it.

    Raises:
        OnedError: no server has it. The message quotes each server's answer.
    """
    directory, name = config.peer.directory, environment.server_name
    own = directory / f"{name}.crt"
    if address is None and (authority / pki.AUTHORITY_KEY).exists():
        if pki.load_authority(authority).zone_uuid != pki.identity(own).zone_uuid:
            raise JoinError(f"{authority} is the CA of another zone than {own}")
        return Here(Zone(config, environment, authority))
    refusals = []
    for place in [address] if address else _members(environment):
        source = There(place, directory, name)
        try:
            source.authorities()
        except JoinError as error:
            refusals.append(str(error))
        else:
            return source
    raise JoinError("\n".join(refusals) or "this server is in no zone yet: nobody has its CA")


def _members(environment: Environment) -> Iterator[Address]:
    owner = identity.read(environment.var / "one.db")
    for member in owner.configuration.members if owner else ():
        if member.name != environment.server_name:
            yield Address(member.peer_endpoint.rpartition(":")[0].strip("[]"))


def renew(
    config: Config, environment: Environment, source: Source, now: datetime | None = None
) -> list[Path]:
    """Renew the certificates that are due, and update the trusted CAs.

    Returns:
        The certificates that were replaced.

    Raises:
        OnedError: the CA refuses, or files cannot be written. The current files stay in use.
    """
    check_clock(environment.var / "one.db")
    now = now or datetime.now(UTC)
    own = config.peer.directory / f"{environment.server_name}.crt"
    authority = own.with_name(pki.AUTHORITY_CERTIFICATE)
    before = load_certificates(authority)
    text = source.authorities()
    trusted = tuple(x509.load_pem_x509_certificates(text))
    _trust(authority, text, trusted)
    renewed = []
    if is_due(load_certificates(own)[0], trusted[0], now):
        _replace(source, own, own.with_suffix(".key"), api=False)
        renewed.append(own)
    if config.api_tls is not None:
        files, known = config.api_tls, {*before, *trusted}
        if files.authority and (not files.authority.exists() or _holds(files.authority, known)):
            _trust(files.authority, text, trusted)
        if not files.certificate.exists() or (
            # Do not renew a certificate that another CA issued.
            any(pki.has_issued(each, load_certificates(files.certificate)[0]) for each in known)
            and is_due(load_certificates(files.certificate)[0], trusted[0], now)
        ):
            _replace(source, files.certificate, files.key, api=True)
            renewed.append(files.certificate)
    return renewed


def _trust(path: Path, text: bytes, trusted: Sequence[x509.Certificate]) -> None:
    if not path.exists() or set(load_certificates(path)) != set(trusted):
        write(path, text, PUBLIC)


def _holds(path: Path, known: set[x509.Certificate]) -> bool:
    return bool(known.intersection(load_certificates(path)))


def _replace(source: Source, certificate: Path, key_path: Path, *, api: bool) -> None:
    """Write a new key and certificate. Between the two writes, readers see a mismatched pair."""
    key = pki.create_key()
    replaces = certificate.read_text(encoding="ascii") if api and certificate.exists() else ""
    question = messages.CertificateRequest(pki.create_request(key), api, replaces)
    certified = source.certify(question)
    new = x509.load_pem_x509_certificate(certified.certificate.encode())
    begin, end = new.not_valid_before_utc, new.not_valid_after_utc
    if not begin <= datetime.now(UTC) < end:
        raise JoinError(
            f"{certificate} stays, because the new one is valid from {begin} to {end}: check the"
            f" clock of the CA's server. {pki.clock_advice()}"
        )
    write(key_path, key_pem(key), PRIVATE)
    write(certificate, certified.certificate.encode(), PUBLIC)
