"""A small, synchronous client of OpenNebula's XML-RPC API.

Values keep their Python type in both directions: ``int`` is i4, ``bool`` is boolean, and ``str`` is
string. Each call opens its own connection, because a command makes only a few.

Before a login goes to another machine in plain HTTP, a request without one asks whether that is
served. If not, the client uses HTTPS on the same port.
"""

import contextlib
import http.client
import os
import re
import socket
import ssl
import sys
import xmlrpc.client
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import lru_cache, partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from xml.parsers.expat import ExpatError, ParserCreate
lazy import base64
lazy import hashlib
lazy import json

from oned.base import own_names
from oned.base.addresses import is_loopback
from oned.base.constants import AUTHORITIES_PATH
from oned.base.errors import OnedError
from oned.cli import authorities
from oned.cli.credentials import POD_AUTHORITIES, pod_endpoint
from oned.model.calls.failures import FailureKind
lazy from oned.agent.trust import client_context
lazy from oned.base.printable import printable
lazy from oned.cli import siblings
lazy from oned.cli.polling import attempts
lazy from oned.model.calls import replies
lazy from oned.template import warnings
lazy from oned.template.types import BOOLEAN, BadValue

DEFAULT_TIMEOUT_SECONDS = 60.0
"""Longer than any wait inside the front-end, so that its own answer arrives first."""

MAXIMUM_ANSWER = 2**30
"""The largest answer, in bytes."""

BACKUP_SECONDS = 1800.0
"""How long a server may take to write a backup before it sends the first byte."""

_REACH_TIMEOUT_SECONDS = 2.0
_REACH_PAUSE_SECONDS = 0.5
"""The pause between the connection attempts of ``wait_until_reachable``."""

_BLOCK = 2**20
_JSON_SECONDS = 2.0
_JSON_BYTES = 4096
_ERROR_BYTES = 1000
_UNKNOWN_CA_CODES = (2, 7, 18, 19, 20, 21)
"""OpenSSL's X509_V_ERR codes for a certificate whose signature leads to no trusted CA."""

_NO_SUCH_METHOD = -506
_TOO_OLD = (
    ". This server or its leader may run an earlier release: finish the upgrade, or use that"
    " release's command"
)
_NOT_IN_XML = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")

type Parameters = tuple[str | int | bool, ...]


class ClientError(OnedError):
    """The call got no answer, or an invalid one. ``kind`` says whether to repeat it."""

    kind = FailureKind.REFUSED

    def __init__(self, *args: object, kind: FailureKind | None = None) -> None:
        super().__init__(*args)
        self.kind = kind or self.kind


class UnreachableError(ClientError):
    """No connection was made: nothing was sent."""

    kind = FailureKind.TRANSIENT


class NoAnswerError(ClientError):
    """The connection broke or stayed silent: the request may have been carried out."""

    kind = FailureKind.UNKNOWN


class UntrustedError(ClientError):
    """No trusted CA has issued the endpoint's certificate: nothing was sent."""


class UnknownMethodError(ClientError):
    """The front-end has no such method."""


class ApiError(ClientError):
    """The front-end answered that the call failed.

    Attributes:
        message: its message, such as ``[one.zone.info] Error getting zone [7].``
        code: OpenNebula's error code, 0x400 for example.
        attribute: the template's attribute or the parameter that it is about, if any.
    """

    def __init__(
        self, message: str, code: int, *, kind: FailureKind | None = None, attribute: str = ""
    ) -> None:
        """Store the server's error message and OpenNebula's error ``code``.

        ``kind`` says whether the call may be retried. ``attribute`` names the template attribute or
        parameter that caused the error, if any.
        """
        super().__init__(message, kind=kind)
        self.message = message
        self.code = code
        self.attribute = attribute


@dataclass(frozen=True, slots=True)
class FetchedBackup:
    """A completely downloaded backup.

    Attributes:
        index: the last log entry that it includes.
        checksum: SHA-256 in hexadecimal.
        size: in bytes.
        sealed: if the file is sealed, the header of its snapshot, as JSON.
    """

    index: str
    checksum: str
    size: int
    is_current: bool = True
    sealed: str = ""


@dataclass(frozen=True, slots=True)
class Client:
    """Calls one endpoint as one user.

    Attributes:
        endpoint: the URL, usually with the path ``/RPC2``.
        session: ``user:password``; never printed.
        timeout_seconds: the timeout of connecting, and of each read.
        context: TLS settings for https, or None for the system's.
        origin: the client that this one was made from. Its server is asked if DNS fails.
        address: connect to this IP address instead of the endpoint's host.
        linearizable: a read fails unless a leader confirms that it is up to date.
        failover: makes the attempts at a call (see ``cli.failover``). Without it, there is one.
        on_connect: gets each socket before a request is sent on it, and may raise to prevent that.
    """

    endpoint: str
    session: str
    timeout_seconds: float = DEFAULT_TIMEOUT_SECONDS
    context: ssl.SSLContext | None = None
    origin: Client | None = field(default=None, compare=False)
    address: str = ""
    linearizable: bool = False
    failover: Callable[[Client, str, Parameters], Any] | None = field(default=None, compare=False)
    on_connect: Callable[[socket.socket], None] | None = field(default=None, compare=False)

    def __repr__(self) -> str:
        return f"Client({self.endpoint!r})"

    def at(self, endpoint: str, *, timeout_seconds: float) -> Client:
        """Return a client for the same user at another endpoint of the zone.

        It has the same CAs, or if this client has none, those that are known for that endpoint.
        It calls only that server, and repeats nothing.
        """
        origin = self.origin if endpoint == self.endpoint else self
        context = self.context or _known_tls(os.environ, endpoint)
        return Client(endpoint, self.session, timeout_seconds, context, origin)

    def demands_tls(self) -> bool:
        """Ask, without a login, whether the endpoint refuses plain HTTP from this machine.

        Raises:
            UnreachableError: it does not answer.
            ClientError: the URL is invalid, or the server refuses it but has no certificate.
        """
        try:
            with replace(self, session="", on_connect=None).answer(
                "GET", AUTHORITIES_PATH, None, {}
            ) as response:
                is_refused = "X-One-Not-Run" in response.headers
        except NoAnswerError as error:
            raise UnreachableError(str(error)) from error
        if is_refused and response.status == http.client.FORBIDDEN:
            raise ClientError(f"{self.endpoint} answered {response.status} {response.reason}")
        return is_refused and response.status == http.client.BAD_REQUEST

    def secured(self) -> Client:
        """Return this client, or one with HTTPS if another machine refuses its plain HTTP.

        Raises:
            ClientError: see ``demands_tls``.
        """
        if self.session and (secure := _as_https(self.endpoint)) and _demands_tls(self):
            return replace(self, endpoint=secure)
        return self

    def call(self, method: str, *parameters: str | int | bool) -> Any:
        """Call ``method`` with the session string and ``parameters``, and return its result.

        The server's warnings are printed on standard error.

        Raises:
            ApiError: the front-end refused.
            ClientError: the call could not be sent, or the answer was late or invalid.
        """
        if self.failover:
            return self.failover(self, method, parameters)
        return self.call_once(method, parameters)

    def call_once(self, method: str, parameters: Parameters, key: str = "") -> Any:
        """Make one attempt at ``call``, with the idempotency ``key`` unless that is empty."""
        body, headers = self._post(_request(method, self.session, *parameters), key)
        try:
            answer: Any = _decode(body)
        except xmlrpc.client.Fault as fault:
            if fault.faultCode == _NO_SUCH_METHOD:
                raise UnknownMethodError(f"[{method}] {fault.faultString}{_TOO_OLD}") from None
            raise ClientError(f"[{method}] {fault.faultString}") from None
        except ExpatError, ValueError, TypeError, KeyError, IndexError, xmlrpc.client.Error:
            raise ClientError(
                f"{self.endpoint} did not answer in XML-RPC", kind=FailureKind.UNKNOWN
            ) from None
        if not isinstance(answer, list) or len(answer) < 2 or not isinstance(answer[0], bool):  # noqa: PLR2004
            raise ClientError(
                f"{self.endpoint} did not answer as OpenNebula does", kind=FailureKind.UNKNOWN
            )
        if answer[0]:
            return answer[1]
        code = answer[2] if len(answer) > 2 and isinstance(answer[2], int) else 0  # noqa: PLR2004
        failure = replies.received_over_http(code, str(answer[1]), headers.get)
        raise ApiError(failure.text, code, kind=failure.kind, attribute=failure.attribute)

    def wait_until_reachable(self, seconds: float) -> None:
        """Wait up to ``seconds`` for the endpoint's port to accept a connection.

        A timeout is not an error here, since the next API call reports it. The wait is for new
        pods, which a network that enforces policies takes a moment to admit.

        Raises:
            ClientError: the endpoint is not a URL.
        """
        connection, _, _ = self._connection()
        address = connection.host, connection.port
        for _ in attempts(seconds, _REACH_PAUSE_SECONDS):
            with suppress(OSError):
                socket.create_connection(address, timeout=_REACH_TIMEOUT_SECONDS).close()
                return

    def fetch_backup(self, path: Path, form: str = "plain", deposit: str = "") -> FetchedBackup:
        """Download a new backup from the server to ``path``, and verify its size and checksum.

        ``form`` is sent as the header X-One-Backup. Unless it is "plain", a server that has a
        sealing key encrypts and signs the backup. ``deposit``, if not empty, names an encrypted
        file that the backup must include: the server waits for that file to arrive.

        Raises:
            ClientError: the server is unreachable or refused, the download is incomplete, or
                ``path`` cannot be written.
        """
        token = base64.b64encode(self.session.encode()).decode()
        digest = hashlib.sha256()
        size = 0
        client = self.at(self.endpoint, timeout_seconds=max(BACKUP_SECONDS, self.timeout_seconds))
        request_headers = {
            "Authorization": f"Basic {token}",
            "X-One-Backup": form,
            "X-One-Deposit": deposit,
        }
        with client.answer("GET", "/backup", None, request_headers) as response:
            if response.status != http.client.OK:
                error_text = response.read(_ERROR_BYTES).decode(errors="replace").strip()
                raise ClientError(
                    f"{self.endpoint} gives no backup: {error_text or response.reason}",
                    kind=kind_of_status(response),
                )
            with path.open("wb") as file:
                while block := response.read(_BLOCK):
                    try:
                        file.write(block)
                    except OSError as error:
                        raise ClientError(f"Cannot write {path}: {_reason(error)}") from error
                    digest.update(block)
                    size += len(block)
            headers = response.headers
        expected = (headers.get("Content-Length", ""), headers.get("X-One-Checksum", ""))
        if expected != (str(size), digest.hexdigest()):
            raise ClientError(
                f"The backup of {self.endpoint} did not arrive whole: try again",
                kind=FailureKind.TRANSIENT,
            )
        is_current = headers.get("X-One-Current") != "no"
        _print_warnings(headers.get_all("Warning", []))
        index = headers.get("X-One-Index", "")
        sealed = headers.get("X-One-Sealed", "")
        return FetchedBackup(index, digest.hexdigest(), size, is_current, sealed)

    def _post(self, request: bytes, key: str) -> tuple[bytes, http.client.HTTPMessage]:
        """POST an XML-RPC request, print any warnings, and return the response's body and headers.

        Raises:
            ClientError: there is no response, its status is not 200, or it is too large.
        """
        headers = {"Content-Type": "text/xml"}
        if key:
            headers["Idempotency-Key"] = key
        if self.linearizable:
            headers["X-One-Consistency"] = "linearizable"
        with self.answer("POST", None, request, headers) as response:
            status = response.status
            reason = response.reason
            body = response.read(MAXIMUM_ANSWER + 1)
            if notes := response.headers.get_all("Warning"):
                _print_warnings(notes)
        if status != http.client.OK:
            advice = f". Run {self._connect_command()}" if "only HTTPS" in reason else ""
            raise ClientError(
                f"{self.endpoint} answered {status} {reason}{advice}", kind=kind_of_status(response)
            )
        if len(body) > MAXIMUM_ANSWER:
            raise ClientError(f"{self.endpoint} answered with more than {MAXIMUM_ANSWER} bytes")
        return body, response.headers

    @contextmanager
    def answer(
        self,
        method: str,
        path: str | None,
        body: bytes | Iterable[bytes] | None,
        headers: dict[str, str],
    ) -> Iterator[http.client.HTTPResponse]:
        """Send one HTTP request, and yield its response with any status.

        ``path`` defaults to the path of the endpoint's URL.

        Raises:
            UnreachableError: no connection was made, so nothing was sent.
            NoAnswerError: the connection broke or timed out, so the request may have arrived.
            ClientError: the URL is invalid, the TLS handshake failed, or the answer is not HTTP.
        """
        connection, own_path, context = self.secured()._connection()  # noqa: SLF001
        with contextlib.closing(connection):
            try:
                self._connect(connection, context)
            except ssl.SSLError as error:
                is_cut_off = isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError)
                kind = FailureKind.TRANSIENT if is_cut_off else FailureKind.REFUSED
                text = f"No TLS with {self.secured().endpoint}: {_reason(error)}"
                if getattr(error, "verify_code", None) in _UNKNOWN_CA_CODES:
                    raise UntrustedError(
                        f"{text}. Its CA is unknown here, or was replaced. Run"
                        f" {self._connect_command()}, or if you set ONE_CERT_DIR, put the CA there"
                    ) from error
                raise ClientError(text, kind=kind) from error
            except OSError as error:
                raise UnreachableError(f"Cannot reach {self.endpoint}: {_reason(error)}") from error
            if self.on_connect:
                self.on_connect(connection.sock)
            try:
                connection.request(method, path or own_path, body, headers)
                yield connection.getresponse()
            except TimeoutError:
                raise NoAnswerError(
                    f"{self.endpoint} did not answer within {self.timeout_seconds:g} s"
                ) from None
            except OSError as error:
                raise NoAnswerError(f"{self.endpoint} did not answer: {_reason(error)}") from error
            except http.client.HTTPException as error:
                raise ClientError(
                    f"{self.endpoint} did not answer in HTTP: {type(error).__name__}",
                    kind=FailureKind.UNKNOWN,
                ) from error

    def _connect_command(self) -> str:
        """Return the quoted command that saves the CA of this endpoint, for a message."""
        url = urlsplit(self.endpoint.strip())
        address = url.netloc.rpartition("@")[2]
        if url.scheme == "https" and (url.port is None or url.path not in ("", "/RPC2")):
            address = f"https://{address}{url.path or '/RPC2'}"
        return f"'onezone connect {address} --fingerprint SHA256'"

    def _connect(
        self, connection: http.client.HTTPConnection, context: ssl.SSLContext | None
    ) -> None:
        """Open the socket of ``connection``, and start TLS on it if ``context`` is given.

        The certificate is checked against the endpoint's host name, even if the address did not
        come from DNS. Either the server's own certificate or the public one may pass the check.
        """
        place = connection.host, connection.port
        refusals = []
        for name in self.server_names(connection.host):
            connection.sock = self._open(place, self.timeout_seconds)
            connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            try:
                if context:
                    connection.sock = context.wrap_socket(connection.sock, server_hostname=name)
            except ssl.SSLCertVerificationError as error:
                refusals.append(error)
            else:
                return
        # What is wrong with a certificate of a trusted CA says the most.
        raise min(refusals, key=lambda error: error.verify_code in _UNKNOWN_CA_CODES)

    def server_names(self, host: str) -> list[str]:
        """Return the spellings of ``host`` to send as SNI, the likelier one first.

        A client with CAs of its own first asks for the server's own certificate, and one with the
        system's for the public certificate. An IP address has one spelling.
        """
        names = [host] if ":" in host else list(dict.fromkeys((host, own_names.marked(host))))
        return names[::-1] if self.context else names

    def _open(self, place: tuple[str, int], *options: Any) -> socket.socket:
        """Open a TCP connection to ``place``, a host and port, with ``socket.create_connection``.

        ``self.address``, if set, replaces the host. Otherwise, if this client was derived from
        another one (``self.origin``) and DNS fails or is slow, the other client's server is asked
        for the host's address.
        """
        host, port = place
        if self.address or self.origin is None:
            return socket.create_connection((self.address or host, port), *options)
        *others, last = siblings.locate(
            host,
            self.timeout_seconds,
            partial(_get_json, self.origin),
            lambda address: partial(_get_json, replace(self, session="", address=address)),
        )
        for address in others:
            with contextlib.suppress(OSError):
                return socket.create_connection((address, port), *options)
        return socket.create_connection((last, port), *options)

    def _connection(self) -> tuple[http.client.HTTPConnection, str, ssl.SSLContext | None]:
        """Return an unopened connection, the endpoint's URL path, and the TLS context (None for
        HTTP).

        Raises:
            ClientError: the endpoint is not an HTTP or HTTPS URL.
        """
        try:
            url = urlsplit(self.endpoint.strip())
            host = (url.hostname or "").encode("idna").decode()
            port = url.port
        except ValueError:
            host = ""
        if not host or url.scheme not in {"http", "https"} or re.search("[^!-~]", host + url.path):
            raise ClientError(
                f'The endpoint "{self.endpoint}" is no URL such as https://192.0.2.1:2633/RPC2'
            )
        path = url.path or "/RPC2"
        if url.scheme == "https":
            context = self.context or client_context()
            secure = http.client.HTTPSConnection(
                host, port, timeout=self.timeout_seconds, context=context
            )
            return secure, path, context
        return http.client.HTTPConnection(host, port, timeout=self.timeout_seconds), path, None


_demands_tls = lru_cache(maxsize=16)(Client.demands_tls)


def _as_https(endpoint: str) -> str:
    """Return an http URL beyond loopback with https on the same port; "" for any other text."""
    with suppress(ValueError):
        url = urlsplit(endpoint.strip())
        if url.scheme == "http" and url.hostname and not is_loopback(url.hostname):
            return url._replace(
                scheme="https", netloc=url.netloc + ("" if url.port else ":80")
            ).geturl()
    return ""


def _get_json(client: Client, path: str) -> Any:
    """GET ``path`` with the client's credentials, and return the JSON, whatever the HTTP status.

    Return None if the connection fails, or the first ``_JSON_BYTES`` bytes are not valid JSON.
    """
    token = base64.b64encode(client.session.encode()).decode()
    headers = {"Authorization": f"Basic {token}"} if token else {}
    quick_client = replace(client, timeout_seconds=_JSON_SECONDS)
    with (
        contextlib.suppress(ClientError, ValueError, RecursionError),
        quick_client.answer("GET", path, None, headers) as response,
    ):
        return json.loads(response.read(_JSON_BYTES))
    return None


def _decode(body: bytes) -> Any:
    """Return the value in an XML-RPC response, or raise as ``xmlrpc.client.loads`` does.

    That function makes a Python call for each escaped bracket, which takes most of a list's time.
    """
    values = xmlrpc.client.Unmarshaller()
    values.xml("", None)  # The texts are decoded already.
    parser = ParserCreate()
    parser.buffer_text = True
    parser.StartElementHandler = values.start
    parser.EndElementHandler = values.end
    parser.CharacterDataHandler = values.data
    parser.Parse(body, True)
    return values.close()[0]


def kind_of_status(response: http.client.HTTPResponse) -> FailureKind:
    """Classify an HTTP error from a server or a proxy, to decide whether a retry is safe."""
    if stated := replies.read_kind(response.headers.get(replies.KIND_HEADER)):
        return stated
    if replies.kind_by_status(response.status) is FailureKind.REFUSED:
        return FailureKind.REFUSED
    # A proxy may have passed the request on.
    return FailureKind.TRANSIENT if "X-One-Not-Run" in response.headers else FailureKind.UNKNOWN


def _print_warnings(headers: list[str]) -> None:
    """Print the values of HTTP ``Warning`` headers on standard error."""
    for line in warnings.from_headers(headers):
        sys.stderr.write(f"Warning: {printable(line)}\n")


def _request(method: str, *parameters: str | int | bool) -> bytes:
    """Encode a call as XML-RPC, or raise ``ClientError`` if a value cannot be encoded.

    Errors quote no value, since it may be a password.
    """
    try:
        text = xmlrpc.client.dumps(parameters, method)
        if control := _NOT_IN_XML.search(text):
            raise ClientError(f"The input has the control character U+{ord(control[0]):04X}.")
        return text.encode()
    except OverflowError:
        raise ClientError(f"A number is above the limit of {xmlrpc.client.MAXINT}.") from None
    except UnicodeEncodeError:
        raise ClientError(
            "An argument is not valid UTF-8. Check the terminal's encoding."
        ) from None


def client_from_environment(environ: Mapping[str, str], endpoint: str, session: str) -> Client:
    """Build a client that honours OpenNebula's variables for the timeout and TLS.

    Without them, it trusts the CAs that ``authorities.context_for`` finds.

    Raises:
        ClientError: one of these variables is invalid, or the CAs cannot be read.
    """
    text = environ.get("ONE_XMLRPC_TIMEOUT") or str(DEFAULT_TIMEOUT_SECONDS)
    try:
        timeout = float(text)
    except ValueError:
        timeout = 0.0
    if not 0 < timeout < 1e6:  # noqa: PLR2004
        raise ClientError(f'ONE_XMLRPC_TIMEOUT="{text}": must be a number of seconds')
    if endpoint == pod_endpoint(environ):
        environ = {"ONE_CERT_DIR": str(POD_AUTHORITIES), **environ}
    return Client(endpoint, session, timeout, _tls(environ) or _known_tls(environ, endpoint))


def _known_tls(environ: Mapping[str, str], endpoint: str) -> ssl.SSLContext | None:
    """Return ``authorities.context_for``, or raise ``ClientError`` if the saved CA is unusable.

    An http URL beyond loopback gets the CAs that it would need for HTTPS.
    """
    endpoint = _as_https(endpoint) or endpoint
    try:
        return authorities.context_for(environ, endpoint)
    except OSError as error:
        raise ClientError(
            f"{authorities.saved(environ, endpoint)} is unusable: {_reason(error)}. To replace it,"
            " run 'onezone connect' with the fingerprint"
        ) from None


def _is_on(environ: Mapping[str, str], name: str) -> bool:
    """Parse a boolean environment variable: False if unset, ``ClientError`` if invalid."""
    if not environ.get(name):
        return False
    try:
        return BOOLEAN.parse(environ[name])
    except BadValue as error:
        raise ClientError(f'{name}="{environ[name]}": must be {error}') from None


def _tls(environ: Mapping[str, str]) -> ssl.SSLContext | None:
    """Build the TLS context for ONE_CERT_DIR and ONE_DISABLE_SSL_VERIFY; None if neither is
    used.
    """
    directory = environ.get("ONE_CERT_DIR")
    unverified = _is_on(environ, "ONE_DISABLE_SSL_VERIFY")
    if not directory and not unverified:
        return None
    context = client_context(capath=directory or None)
    if directory:
        load_authorities(context, Path(directory))
    if unverified:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context


def load_authorities(context: ssl.SSLContext, directory: Path) -> None:
    """Trust the certificates in a directory's files, whatever the files are called.

    Print a warning on standard error for each of the first ten skipped or unusable certificates.

    Raises:
        ClientError: the directory or one of its files cannot be read.
    """
    try:
        files = authorities.read_directory(directory)
    except OSError as error:
        raise ClientError(f"{directory}: {_reason(error)}") from None
    for warning in authorities.trust(context, files)[:10]:
        sys.stderr.write(f"Warning: {printable(warning)}\n")


def _reason(error: OSError) -> str:
    """Return a short description of ``error`` for a message."""
    return error.strerror or str(error) or type(error).__name__
