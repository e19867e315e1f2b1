"""Issues certificates for a zone's servers and for the API port."""

import ipaddress
import re
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from oned.base.constants import SERVER_NAME
from oned.base.errors import PeerError
from oned.net.pki.authority import AUTHORITY_DAYS, Authority, key_usage, validity
from oned.net.pki.files import (
    API_CERTIFICATE,
    API_KEY,
    AUTHORITY_CERTIFICATE,
    PRIVATE,
    PUBLIC,
    key_pem,
    load_certificates,
    write,
)
from oned.net.pki.peer import ISSUER_SCHEME, PeerIdentity
from oned.net.pki.requests import create_key
from oned.net.pki.validation import ROTATE_ADVICE, clock_advice, has_issued

if TYPE_CHECKING:
    from collections.abc import Sequence

SERVER_DAYS = 730
API_DAYS = 365
_COMMON_NAME_MAX = 64


def issue_server(
    authority: Authority,
    name: str,
    *,
    hosts: Sequence[str],
    directory: Path,
    days: int = SERVER_DAYS,
) -> Path:
    """Write ``<name>.crt``, ``<name>.key`` (mode 0600) and a copy of ``ca.crt`` to ``directory``.

    An existing certificate is replaced, which is how it is renewed. The certificate is valid for
    both client and server authentication, because peers connect in both directions.

    Args:
        authority: the zone's CA.
        name: the server's name in the zone.
        hosts: the server's DNS names and addresses.
        directory: created if missing.
        days: the validity, capped at the CA's.

    Returns:
        The path of the certificate.

    Raises:
        PeerError: an argument is invalid, the CA cannot issue now, the directory belongs to another
            CA, or a write fails. Only in the last case may files have changed.
    """
    key = create_key()
    text = sign_server(authority, name, hosts=hosts, key=key.public_key(), days=days)
    path = directory / f"{name}.crt"
    _write_pair(authority, text, key, path, directory / f"{name}.key")
    return path


def sign_server(
    authority: Authority,
    name: str,
    *,
    hosts: Sequence[str],
    key: ec.EllipticCurvePublicKey,
    days: int = SERVER_DAYS,
    is_lasting: bool = False,
) -> bytes:
    """Return a certificate (PEM) for ``key`` that identifies the server ``name`` to its peers.

    It also names ``hosts``, and is valid for ``days``, but no longer than the CA. With
    ``is_lasting``, its validity begins with the CA's.

    Raises:
        PeerError: the name, a host or ``days`` is invalid, or the CA has expired or may not issue
            yet.
    """
    uri = str(PeerIdentity(authority.zone_uuid, server_name(name)))
    names: list[x509.GeneralName] = [x509.UniformResourceIdentifier(uri)]
    names.extend(_general_name(host) for host in dict.fromkeys(hosts))
    usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    _require_issuing(authority)
    return _sign(authority, name, names, usages, days=days, key=key, is_lasting=is_lasting)


def issue_api(
    authority: Authority, *, hosts: Sequence[str], directory: Path, days: int = API_DAYS
) -> Path:
    """Write ``tls.crt``, ``tls.key`` (mode 0600) and a copy of ``ca.crt`` for the API port.

    The certificate names no server and is valid only for server authentication, so its key can
    neither join the zone nor connect to a peer port.

    Args:
        authority: the zone's CA.
        hosts: DNS names and addresses in the URLs that clients use; at least one.
        directory: created if missing.
        days: the validity, capped at the CA's.

    Returns:
        The path of the certificate.

    Raises:
        PeerError: an argument is invalid, the CA cannot issue now, the directory belongs to another
            CA, or a write fails. Only in the last case may files have changed.
    """
    key = create_key()
    text = sign_api(authority, hosts=hosts, key=key.public_key(), days=days)
    path = directory / API_CERTIFICATE
    _write_pair(authority, text, key, path, directory / API_KEY)
    return path


def sign_api(
    authority: Authority,
    *,
    hosts: Sequence[str],
    key: ec.EllipticCurvePublicKey,
    days: int = API_DAYS,
    is_lasting: bool = False,
) -> bytes:
    """Return a TLS server certificate (PEM) for ``key`` and ``hosts``, for the API port.

    It is valid for ``days``, but no longer than the CA. With ``is_lasting``, its validity begins
    with the CA's.

    Raises:
        PeerError: ``hosts`` or ``days`` is invalid, or the CA has expired or may not issue yet.
    """
    if not hosts:
        raise PeerError("a certificate of the API names at least one host")
    names = [_general_name(host) for host in dict.fromkeys(hosts)]
    usages = [ExtendedKeyUsageOID.SERVER_AUTH]
    _require_issuing(authority)
    return _sign(authority, hosts[0], names, usages, days=days, key=key, is_lasting=is_lasting)


def sign_issuer(authority: Authority, key: ec.EllipticCurvePublicKey) -> bytes:
    """Return a certificate (PEM) for the port on which the CA serves signing requests.

    That port's clients do not accept a server's certificate in its place.
    """
    names = [x509.UniformResourceIdentifier(f"{ISSUER_SCHEME}://{authority.zone_uuid}")]
    usages = [ExtendedKeyUsageOID.SERVER_AUTH]
    return _sign(authority, "CA", names, usages, days=AUTHORITY_DAYS, key=key, is_lasting=True)


def named_hosts(authority: Authority, text: str) -> tuple[str, ...]:
    """Return the hosts in the PEM certificate ``text``; () unless a trusted CA issued it."""
    try:
        certificate = x509.load_pem_x509_certificate(text.encode())
    except ValueError:
        return ()
    is_own = any(has_issued(trusted, certificate) for trusted in authority.trusted)
    return hosts_in(certificate) if is_own else ()


def hosts_in(certificate: x509.Certificate) -> tuple[str, ...]:
    """Return the DNS names and IP addresses for which a certificate is valid."""
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, x509.ExtensionNotFound:
        return ()
    addresses = map(str, names.get_values_for_type(x509.IPAddress))
    return (*names.get_values_for_type(x509.DNSName), *addresses)


def why_not_issuing(authority: Authority) -> str:
    """Return why the CA cannot issue a usable certificate now, or an empty string."""
    end = authority.certificate.not_valid_after_utc
    if end <= datetime.now(UTC):
        return f"the zone's CA expired at {end}. {ROTATE_ADVICE} {clock_advice()}"
    if authority.is_waiting:
        return "the new CA issues nothing before stage 2: run 'oned pki rotate' on its server"
    return ""


def _require_issuing(authority: Authority) -> None:
    """Raise ``PeerError`` if the CA has expired, or must not issue yet during a rotation."""
    if reason := why_not_issuing(authority):
        raise PeerError(reason)


def _sign(
    authority: Authority,
    subject: str,
    names: Sequence[x509.GeneralName],
    usages: Sequence[x509.ObjectIdentifier],
    *,
    days: int,
    key: ec.EllipticCurvePublicKey,
    is_lasting: bool = False,
) -> bytes:
    """Return a certificate (PEM) for ``key``, signed by the CA, with ``names`` as its SANs.

    It is valid for ``days``, but no longer than the CA. With ``is_lasting``, its validity begins
    with the CA's. Raise ``PeerError`` if ``days`` is less than 1.
    """
    if days < 1:
        raise PeerError(f"a certificate is valid for at least 1 day, not {days}")
    start, end = validity(days)
    if is_lasting:  # for a process that may have started under a wrong clock
        start = authority.certificate.not_valid_before_utc
    certificate = (
        x509.CertificateBuilder()
        .subject_name(
            x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, subject[:_COMMON_NAME_MAX])])
        )
        .issuer_name(authority.certificate.subject)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(start)
        .not_valid_after(min(end, authority.certificate.not_valid_after_utc))
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(key_usage(authority=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.key.public_key()),
            critical=False,
        )
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(authority.key, hashes.SHA256())
    )
    return certificate.public_bytes(serialization.Encoding.PEM)


def _write_pair(
    authority: Authority,
    certificate: bytes,
    key: ec.EllipticCurvePrivateKey,
    certificate_path: Path,
    key_path: Path,
) -> None:
    """Write a key and its certificate, and create or update ``ca.crt`` beside them.

    Raise ``PeerError`` if that ``ca.crt`` belongs to another CA. Between the writes, readers see a
    mismatched pair.
    """
    authority_path = certificate_path.with_name(AUTHORITY_CERTIFICATE)
    if authority_path.exists() and not set(authority.trusted) & set(
        load_certificates(authority_path)
    ):
        raise PeerError(f"{authority_path} is another CA's: choose another directory")
    if not authority_path.exists() or authority_path.read_bytes() != authority.trusted_pem:
        write(authority_path, authority.trusted_pem, PUBLIC)
    write(key_path, key_pem(key), PRIVATE)
    write(certificate_path, certificate, PUBLIC)


def server_name(name: str) -> str:
    """Validate a server name and return it.

    Raises:
        PeerError: the name is invalid.
    """
    if not re.fullmatch(SERVER_NAME, name):
        raise PeerError(
            f"{name!r} cannot be a server's name: letters, digits, '.', '_' and '-', at most "
            "128, beginning and ending with a letter or digit"
        )
    return name


def _general_name(host: str) -> x509.GeneralName:
    """Convert an IP address or DNS name to a subject alternative name, or raise ``PeerError``."""
    try:
        return x509.IPAddress(ipaddress.ip_address(host.strip("[]")))
    except ValueError:
        pass
    if not host or not re.fullmatch(r"[A-Za-z0-9_*.-]{1,253}", host):
        raise PeerError(f"{host!r} is neither an address nor a host name")
    return x509.DNSName(host)
