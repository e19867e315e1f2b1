"""Loads and validates a server's own certificate, key and CAs."""

import ssl
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes

from oned.base.advice import Advice, here
from oned.base.errors import PeerError
from oned.manual import cite
from oned.net.pki.files import load_certificate, load_certificates, load_key
from oned.net.pki.peer import PeerIdentity, identity

JOIN_ADVICE = (
    "A server that was added to a zone needs its certificate: as root, run the 'oned join' command"
    " that 'onezone server-add' printed. On the zone's first server, 'onezone server-invite ZONE_ID"
    " SERVER_ID' prints a new one."
)

ROTATE_ADVICE = (
    f"Replace the CA with 'oned pki rotate' on its server: see {cite('renew-certificates')}."
)

_BY_THE_OPERATOR = "The operator issues it: see 'kubectl onezone status {zone} {in_namespace}'."
_BY_THE_LOCAL_CA = (
    "Run 'oned pki server {server} --ca {directory}/authority --out {directory}/{server}/peers'."
)
_ROTATE = Advice(
    ROTATE_ADVICE, kubernetes=f"To replace the CA, see {cite('renew-certificates#on-kubernetes')}."
)

_DATE_CODES = (9, 10)
"""OpenSSL's X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED."""


def read_authorities(path: Path) -> tuple[x509.Certificate, ...]:
    """Load the CAs in a PEM file: one, or two during a rotation.

    Raises:
        PeerError: the file is missing or has no certificate.
    """
    return load_certificates(path)


def read_server(
    certificate_path: Path, key_path: Path, authority_path: Path, name: str
) -> tuple[x509.Certificate, PeerIdentity]:
    """Return a server's certificate and identity, after checking that its files match.

    This reports the cause locally. A failed handshake would only send a short alert to the peer.

    Raises:
        PeerError: a file is missing, invalid, has expired or does not match the others, or the
            certificate is not that of the server ``name``.
    """
    for path in (certificate_path, key_path, authority_path):
        if not path.exists():
            remedy = Advice(
                "First server of a zone: type 'oned setup', or start the service opennebula.\n"
                f"{JOIN_ADVICE}\n"
                f"By hand, where the CA is: oned pki server {name} --out {path.parent}",
                kubernetes=_BY_THE_OPERATOR,
                local=_BY_THE_LOCAL_CA,
            ).fit(here(), name)
            raise PeerError(f"{path} is missing: this server has no certificate yet.\n{remedy}")
    authorities = load_certificates(authority_path)
    certificate = load_certificate(certificate_path)
    peer = identity(certificate_path)
    if peer.name != name:
        raise PeerError(f"{certificate_path} is of server {peer.name}, not of {name}")
    issuer = next((ca for ca in authorities if has_issued(ca, certificate)), None)
    if issuer is None:
        raise PeerError(
            f"{certificate_path} was not issued by {authority_path}: both must be of one zone"
        )
    for path, checked in ((authority_path, issuer), (certificate_path, certificate)):
        if checked.not_valid_after_utc <= datetime.now(UTC):
            advice = (
                reissue_advice(name)
                if checked is certificate
                else f"{_ROTATE.fit(here())} {clock_advice()}"
            )
            raise PeerError(
                f"{path} expired at {checked.not_valid_after_utc}: issue a new one. {advice}"
            )
    if load_key(key_path).public_key() != certificate.public_key():
        raise PeerError(f"{key_path} is not the key of {certificate_path}")
    return certificate, peer


def reissue_advice(name: str) -> str:
    """Return instructions for replacing a server's expired certificate."""
    advice = Advice(
        f"Run 'oned pki renew' here. If the CA refuses: {manual_advice(name)}",
        kubernetes=_BY_THE_OPERATOR,
        local=_BY_THE_LOCAL_CA,
    )
    return f"{advice.fit(here(), name)} {clock_advice()}"


def manual_advice(name: str) -> str:
    """Return instructions for issuing a certificate by hand, if the CA refuses a renewal."""
    return (
        f"on the machine with the CA's key, run 'oned pki server {name} --out DIRECTORY'. Copy the"
        " three files into this server's PEER/DIRECTORY (/etc/one/peers), readable by oneadmin, and"
        " run 'oned pki renew' again."
    )


def clock_advice() -> str:
    """Return a sentence for an error about a certificate's dates."""
    return f"This machine's date is {datetime.now(UTC):%Y-%m-%d}; if it is wrong, correct the clock"


def date_trouble(error: BaseException) -> str:
    """Explain a handshake that failed on a certificate's dates. Empty for any other error."""
    cause = getattr(error, "certificate_error", error)  # aiohttp wraps it
    if isinstance(cause, ssl.SSLCertVerificationError) and cause.verify_code in _DATE_CODES:
        return f"its {cause.verify_message}. {clock_advice()}"
    return ""


def fingerprint(certificate: x509.Certificate) -> str:
    """Return the SHA-256 of a certificate, in hex."""
    return certificate.fingerprint(hashes.SHA256()).hex()


def has_issued(authority: x509.Certificate, certificate: x509.Certificate) -> bool:
    """Whether this CA signed the certificate."""
    try:
        certificate.verify_directly_issued_by(authority)
    except ValueError, TypeError, InvalidSignature:
        return False
    return True
