"""Verifies a zone that this client may not know yet, for ``onezone connect``.

An *anchor* is what the client trusts beforehand: the CA with the user's fingerprint, the saved CAs,
or the system's. Anyone on the network can forge the first, unverified download of the zone's list
of CAs (the bundle), so it only supplies the anchor. The bundle that is saved comes from a second
download, which the anchor has verified.
"""

import hashlib
import http.client
import ipaddress
import re
import socket
import ssl
import time
import xmlrpc.client
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import urlsplit

from oned.agent.trust import client_context
from oned.base import own_names
from oned.base.constants import AUTHORITIES_PATH, RPC_PORT
from oned.cli import authorities
from oned.cli.client import Client, ClientError, UntrustedError
from oned.cli.toolkit.resource import CommandError
from oned.manual import cite

TIMEOUT_SECONDS = 10.0
ANSWER_BYTES = 2**20
NAMES_SHOWN = 20

_DATE_CODES = (9, 10)
"""OpenSSL's X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED."""

_NAME_CODES = (62, 64)
"""OpenSSL's X509_V_ERR_HOSTNAME_MISMATCH and X509_V_ERR_IP_ADDRESS_MISMATCH."""

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")
_WHERE = (
    "To see the fingerprint, run this on a server of the zone:\n"
    "  openssl x509 -in /etc/one/tls/ca.crt -noout -fingerprint -sha256\n"
    f"If you cannot log in to one, see {cite('clients')}."
)


def parse_address(address: str) -> str:
    """Return the API's URL for a host, ``host:port``, IPv6 address or URL.

    A URL with a path of its own is complete, as in ONE_XMLRPC. Any other address, including the
    console's, gets the API's path and by default its port.

    Raises:
        CommandError: it is none of these.
    """
    text = address.strip()
    if "@" in text:
        raise CommandError("The address must not contain a login. Log in with 'oneuser login'.")
    with suppress(ValueError):
        text = f"[{ipaddress.IPv6Address(text)}]"
    try:
        url = urlsplit(text if "://" in text else f"https://{text}")
        host = (url.hostname or "").encode("idna").decode()
        host = f"[{ipaddress.IPv6Address(host)}]" if ":" in host else host
        port = url.port
    except ValueError:
        raise _no_address(address) from None
    is_console = url.path.split("/")[1:2] == ["console"]
    path = "" if is_console else url.path.rstrip("/")
    if (
        url.scheme not in ("http", "https")
        or not re.fullmatch(r"[a-z0-9_.-]+|\[[0-9a-f:.]+\]", host)
        or port == 0
        or not re.fullmatch(r"(/[!-~]*[A-Za-z][!-~]*)?", path[:1000])  # not the /24 of a network
        or ((url.query or url.fragment) and not is_console)
    ):
        raise _no_address(address)
    if port is None and not (path and "://" in text):
        port = RPC_PORT
    return f"{url.scheme}://{host}{f':{port}' if port else ''}{path or '/RPC2'}"


def _no_address(address: str) -> CommandError:
    return CommandError(
        f'"{address}" is no address such as 192.0.2.10, zone.example.org:2633, 2001:db8::10 or'
        " https://zone.example.org/RPC2."
    )


def parse_fingerprint(text: str) -> str:
    """Return a SHA-256 as 64 lower-case digits. Colons and OpenSSL's or Docker's prefix may occur.

    Raises:
        CommandError: it is no SHA-256 in hexadecimal.
    """
    digits = re.sub(r"^sha-?256( fingerprint)?[:=]|[:\s]", "", text.strip().lower())
    if not re.fullmatch("[0-9a-f]{64}", digits):
        raise CommandError("--fingerprint must be the CA's SHA-256: 64 hexadecimal digits.")
    return digits


def verify(endpoint: str, fingerprint: str | None, saved: Path | None) -> str:
    """Verify that a zone serves its API at ``endpoint``, and return its bundle in PEM.

    With a ``fingerprint``, only that CA may have issued the endpoint's certificate. Without one,
    the CAs in the file ``saved`` are tried, and then the system's. The result is empty if there is
    no CA to save: the system's suffice, or the URL asks for plain HTTP.

    Raises:
        OnedError: the endpoint is unreachable, cannot be verified, or is not the API.
    """
    if urlsplit(endpoint).scheme == "http":
        if fingerprint:
            raise CommandError("A fingerprint cannot verify plain HTTP. Leave out http://.")
        _require_api(endpoint, None)
        return ""
    anchor = _pinned(endpoint, fingerprint, saved) if fingerprint else _saved(endpoint, saved)
    if anchor is None:
        if not _verifies(endpoint, system := client_context()):
            raise CommandError(
                f"The CA of {endpoint} is not {'the saved one' if saved else 'known here'}: add"
                f" --fingerprint SHA256. {_WHERE}"
            )
        _require_api(endpoint, system)
        return ""
    bundle = "".join(_download(endpoint, anchor).values())
    _require_api(endpoint, authorities.context_of(bundle))
    return bundle


def hides_own_certificate(endpoint: str, bundle: str) -> bool:
    """Return True if other programs get a certificate that ``bundle`` does not verify.

    That is the zone's public one, if it covers the endpoint's name.
    """
    connection = http.client.HTTPSConnection(
        urlsplit(endpoint).netloc, timeout=TIMEOUT_SECONDS, context=authorities.context_of(bundle)
    )
    try:
        with closing(connection):
            connection.request("GET", AUTHORITIES_PATH)
            connection.getresponse().read(ANSWER_BYTES)
    except (OSError, http.client.HTTPException) as error:
        return isinstance(error, ssl.SSLCertVerificationError)
    return False


def _pinned(endpoint: str, fingerprint: str, saved: Path | None) -> ssl.SSLContext:
    """Return a context that trusts only the CA with ``fingerprint``, and verifies ``endpoint``."""
    unverified = client_context()
    unverified.check_hostname = False
    unverified.verify_mode = ssl.CERT_NONE
    authority = _download(endpoint, unverified).get(fingerprint)
    if authority is None:
        trouble = (
            f"{endpoint} has no CA with this fingerprint. It is mistyped, the zone has replaced its"
            " CA, or another server answers at this address."
        )
    elif _verifies(endpoint, anchor := authorities.context_of(authority)):
        return anchor
    else:
        trouble = (
            f"The CA with this fingerprint did not issue the certificate of {endpoint}. The zone is"
            " replacing its CA, or another server answers at this address."
        )
    if _saved(endpoint, saved):
        raise CommandError(f"{trouble} The saved CA verifies it: leave out --fingerprint.")
    raise CommandError(f"{trouble} {_WHERE}")


def _saved(endpoint: str, saved: Path | None) -> ssl.SSLContext | None:
    """Return a context with the CAs in ``saved``, if they are readable and verify ``endpoint``."""
    try:
        anchor = authorities.context_from(saved) if saved else None
    except OSError:
        return None
    return anchor if anchor and _verifies(endpoint, anchor) else None


def _verifies(endpoint: str, context: ssl.SSLContext) -> bool:
    """Return True if a CA of ``context`` has issued the endpoint's certificate.

    Raises:
        OnedError: there is no TLS connection, or the certificate has the wrong names or dates.
    """
    try:
        _request(endpoint, context, AUTHORITIES_PATH)
    except UntrustedError:
        return False
    return True


def _download(endpoint: str, context: ssl.SSLContext) -> dict[str, str]:
    """Fetch the zone's bundle, and return each certificate in PEM by its fingerprint."""
    status, body = _request(endpoint, context, AUTHORITIES_PATH)
    bundle = {}
    for text in _CERTIFICATE.findall(body) if status == http.client.OK else ():
        with suppress(ValueError, ssl.SSLError):
            der = ssl.PEM_cert_to_DER_cert(text)
            authorities.context_of(pem := ssl.DER_cert_to_PEM_cert(der))
            bundle[hashlib.sha256(der).hexdigest()] = pem
    if not bundle:
        raise CommandError(
            f"{endpoint} gives no CA (status {status} for {AUTHORITIES_PATH}). Its API_TLS names"
            " no CA, or a proxy answers. For a CA that the system trusts, leave out --fingerprint."
            " Otherwise use ONE_XMLRPC, and the CA in ONE_CERT_DIR."
        )
    return bundle


def _require_api(endpoint: str, context: ssl.SSLContext | None) -> None:
    """Raise ``CommandError`` unless the endpoint lists OpenNebula's methods, as it does to all."""
    call = xmlrpc.client.dumps((), "system.listMethods").encode()
    status, body = _request(endpoint, context, None, call)
    if context is None and status == http.client.BAD_REQUEST and "https://" in body.lower():
        raise CommandError(f"{endpoint} serves only HTTPS. Leave out http://.")
    if "one.system.version" not in body:
        raise CommandError(
            f"{endpoint} is not the API of a zone: it answered with status {status}."
        )


def _request(
    endpoint: str, context: ssl.SSLContext | None, path: str | None, body: bytes | None = None
) -> tuple[int, str]:
    """GET ``path``, or POST ``body``, without credentials. Return the status and the answer.

    Raises:
        OnedError: there is no answer. Common faults of TLS come with their remedy.
    """
    client = Client(endpoint, "", TIMEOUT_SECONDS, context)
    method, headers = ("POST", {"Content-Type": "text/xml"}) if body else ("GET", {})
    try:
        with client.answer(method, path, body, headers) as response:
            return response.status, response.read(ANSWER_BYTES).decode("ascii", "replace")
    except ClientError as error:
        if context and (advice := _advice(endpoint, context, error.__cause__)):
            raise CommandError(advice) from None
        raise


def _advice(endpoint: str, context: ssl.SSLContext, cause: BaseException | None) -> str:
    """Explain a handshake that failed on names, dates or plain HTTP. Empty for any other fault."""
    url = urlsplit(endpoint)
    code = getattr(cause, "verify_code", None)
    if code in _NAME_CODES:
        return (
            f"The zone's certificate does not name {url.hostname}. Connect to one of its names:"
            f" {', '.join(_names(endpoint, context)[:NAMES_SHOWN]) or 'unknown'}. To add one, see"
            f" {cite('tls#add-a-name')}."
        )
    if code in _DATE_CODES:
        return (
            f"{endpoint} cannot be verified: its {getattr(cause, 'verify_message', '')}. If it is"
            f" not {time.strftime('%Y-%m-%d %H:%M UTC', time.gmtime())}, correct this machine's"
            " clock. Otherwise check the zone's clock and certificates."
        )
    if getattr(cause, "reason", None) in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
        return (
            f"{url.netloc} does not serve HTTPS. If this is the zone's API, upgrade its servers,"
            f" or accept clear text: onezone connect http://{url.netloc}"
        )
    return ""


def _names(endpoint: str, context: ssl.SSLContext) -> list[str]:
    """Return the hosts that the endpoint's certificate names, if ``context`` trusts its CA."""
    url = urlsplit(endpoint)
    name = own_names.marked(url.hostname or "")
    context.check_hostname = False
    try:
        with (
            socket.create_connection((url.hostname, url.port or 443), TIMEOUT_SECONDS) as plain,
            context.wrap_socket(plain, server_hostname=name) as secure,
        ):
            names = (secure.getpeercert() or {}).get("subjectAltName", ())
    except OSError:
        return []
    finally:
        context.check_hostname = True
    return [str(each[1]).strip() for each in names if each[0] in ("DNS", "IP Address")]
