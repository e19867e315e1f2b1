"""Calls the CA's port: the HTTPS service that joins servers and renews their certificates."""

import hmac
import http.client
import ssl
from dataclasses import dataclass

import msgspec
from cryptography import x509

from oned.base.constants import CA_PORT
from oned.base.errors import JoinError
from oned.net import pki
from oned.net.pki.successions import Succession
from oned.server.enrolment import messages

SECONDS = 15.0
ANSWER_BYTES = 8 * 2**20


class _Refused(JoinError):
    """The port has answered with an error."""


@dataclass(frozen=True, slots=True)
class Address:
    """The address of the CA's port."""

    host: str
    port: int = CA_PORT

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return host if self.port == CA_PORT else f"{host}:{self.port}"


def find_authority(address: Address, fingerprint: str) -> x509.Certificate:
    """Fetch the CA certificate with this fingerprint.

    The other end is not authenticated yet, so no secret is sent.

    Raises:
        JoinError: the port is unreachable, or has another CA.
    """
    text = _exchange(address, _unverified_context(), "GET", messages.AUTHORITY, None)
    try:
        shown = x509.load_pem_x509_certificates(text)
    except ValueError:
        raise JoinError(f"{address} answers, and has no CA") from None
    for certificate in shown:
        if hmac.compare_digest(pki.fingerprint(certificate), fingerprint):
            return certificate
    raise JoinError(
        f"{address} has another CA than the token names, or --trust: it is another zone's, its CA"
        " was replaced since, or somebody answers in its place. Nothing was sent"
    )


def call[T](
    address: Address, context: ssl.SSLContext, path: str, question: msgspec.Struct, kind: type[T]
) -> T:
    """POST ``question`` as JSON to the CA's port, and decode the answer as ``kind``.

    ``context`` must trust only the zone's CA.

    Raises:
        JoinError: the other end is unreachable or not the zone's CA, refuses the request, or sends
            an invalid answer.
    """
    text = _exchange(address, context, "POST", path, msgspec.json.encode(question))
    try:
        return msgspec.json.decode(text, type=kind)
    except msgspec.MsgspecError as error:
        raise JoinError(f"{address} answered something else than a certificate: {error}") from None


def get_offer(
    address: Address, context: ssl.SSLContext, question: messages.OfferRequest
) -> messages.Offer | None:
    """Ask what a token would admit; None if it names its server.

    Raise ``JoinError`` as ``call`` does.
    """
    try:
        text = _exchange(address, context, "POST", messages.OFFER, msgspec.json.encode(question))
        offer: messages.Offer | None = msgspec.json.decode(text, type=messages.Offer | None)
    except msgspec.MsgspecError as error:
        raise JoinError(f"{address} answered something else than an offer: {error}") from None
    return offer


def get_authorities(address: Address, context: ssl.SSLContext) -> bytes:
    """Fetch the zone's trusted CAs (PEM), the issuing one first.

    Raises:
        JoinError: the other end is not the zone's CA.
    """
    return _exchange(address, context, "GET", messages.AUTHORITY, None)


def get_successions(address: Address) -> list[Succession]:
    """Fetch the signed records of former CA rotations, without authenticating the port.

    Return [] if the port refuses, or its answer is invalid.

    Raises:
        JoinError: the port is unreachable.
    """
    try:
        text = _exchange(address, _unverified_context(), "GET", messages.SUCCESSIONS, None)
        return msgspec.json.decode(text, type=list[Succession])
    except _Refused, msgspec.MsgspecError:
        return []


def get_sealing_files(address: Address, context: ssl.SSLContext) -> dict[str, bytes]:
    """Fetch the files for sealing (encrypting) backups, by name; {} if the zone has none.

    Raise ``JoinError`` if the request fails.
    """
    try:
        text = _exchange(address, context, "GET", messages.SEALING, None)
        return msgspec.json.decode(text, type=dict[str, bytes])
    except msgspec.MsgspecError as error:
        raise JoinError(f"{address} answered something else than files: {error}") from None


def _unverified_context() -> ssl.SSLContext:
    """Return a TLS client context that accepts any certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def trusting(authorities: str) -> ssl.SSLContext:
    """Build a client context that trusts only these CAs (PEM)."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False  # the identity is the URI, see oned.net.pki
    context.load_verify_locations(cadata=authorities)
    return context


def _exchange(
    address: Address, context: ssl.SSLContext, method: str, path: str, body: bytes | None
) -> bytes:
    """Send one HTTPS request to the CA's port, and return the body of its 200 response.

    Raise ``JoinError`` for any other status, if the connection fails, or if ``context`` verifies
    certificates and the other end is not the CA's port.
    """
    connection = http.client.HTTPSConnection(
        address.host, address.port, timeout=SECONDS, context=context
    )
    try:
        connection.connect()
        if context.verify_mode is ssl.CERT_REQUIRED:
            assert isinstance(connection.sock, ssl.SSLSocket)
            if not pki.is_issuer(connection.sock.getpeercert() or {}):
                raise JoinError(f"{address} is a server of the zone, and not its CA")
        connection.request(method, path, body=body)
        answer = connection.getresponse()
        text = answer.read(ANSWER_BYTES)
    except ssl.SSLCertVerificationError as error:
        if dates := pki.date_trouble(error):
            raise JoinError(
                f"the zone's CA at {address} is refused: {dates}. An expired CA is replaced"
                " with 'oned pki rotate' on its server"
            ) from None
        raise JoinError(
            f"{address} is not the zone's CA: its certificate is another's. If the CA was"
            " replaced, joining needs a new token; if its key was lost, renewing needs --trust"
        ) from None
    except (OSError, http.client.HTTPException) as error:
        reason = getattr(error, "strerror", None) or str(error) or type(error).__name__
        raise JoinError(
            f"the zone's CA cannot be reached at {address}, port {address.port}: {reason}. It is"
            " served by 'oned pki serve', the unit opennebula-ca, where /etc/one/ca/ca.key is."
            " To join, give that server's own address, not the floating IP"
        ) from None
    finally:
        connection.close()
    if answer.status != http.client.OK:
        if answer.status == http.client.NOT_FOUND:
            raise _Refused(f"{address} does not serve {path}: upgrade the CA's server first")
        raise _Refused(f"{address} refuses: {text.decode(errors='replace')}")
    return text
