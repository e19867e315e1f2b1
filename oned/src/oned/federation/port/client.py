"""Calls other zones. Only a zone's leader listens, so the address that answers is the leader's.

A join token has the addresses of the federation's master, and the fingerprint of its certificate.
"""

import asyncio
import io
import ssl
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from http import HTTPStatus
from typing import Any

import aiohttp
import msgspec

from oned.base.background import Supervisor
from oned.base.printable import printable
from oned.federation.port import wire
from oned.model.calls.failures import Code, Failure, action_error
from oned.model.calls.replies import received_over_http
from oned.model.federation.joining import (
    Answer,
    Inquiry,
    Overview,
    Question,
    Referral,
    Token,
)
from oned.model.federation.membership import MemberZone
from oned.model.federation.messages import (
    MESSAGE_MAX,
    Admission,
    LinkError,
    Reply,
    Request,
    Untrusted,
)
from oned.model.federation.successions import Successions
from oned.net.pki import date_trouble
from oned.net.resolver import ServerResolver

CONNECT_SECONDS = 3.0
INTRODUCTION_SECONDS = 1.5
"""The timeout for exchanging successions with one address, which may never answer.

Together with ``CONNECT_SECONDS``, it is shorter than a probe's timeout.
"""

IDLE_SECONDS = 30.0
CONNECTIONS_BY_ZONE = 80
"""The most connections to one address: enough for the long poll and all forwarded calls."""

_ERROR_BYTES = 4096
_FOREIGN = "it has a foreign certificate"


class Denied(LinkError):
    """The other zone has refused the request, and ``failure`` says why."""

    def __init__(self, reason: str, failure: Failure) -> None:
        super().__init__(reason, may_have_run=False)
        self.failure = failure


def open_session() -> aiohttp.ClientSession:
    """Create a pool of connections. It uses no proxy, and sets no deadline for a reply."""
    return aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(
            limit=0,
            limit_per_host=CONNECTIONS_BY_ZONE,
            keepalive_timeout=IDLE_SECONDS,
            resolver=ServerResolver(max_age=1.0),
            use_dns_cache=False,
        ),
        timeout=aiohttp.ClientTimeout(connect=CONNECT_SECONDS),
        auto_decompress=False,
    )


class ZoneLink:
    """The ``Link`` to one zone.

    Args:
        session: keeps the connections.
        zone: its certificate and addresses.
        chain: this zone's certificate and key.
        fingerprint: of this zone's certificate.
    """

    def __init__(
        self, session: aiohttp.ClientSession, zone: MemberZone, chain: bytes, fingerprint: str
    ) -> None:
        self._addresses = zone.addresses.split()
        self._session = session
        self._hello = wire.HELLO + fingerprint
        self._anonymous = wire.client_context(None, zone.certificate)
        self._mutual = wire.client_context(chain, zone.certificate)
        self._unchecked = wire.client_context(None, None)
        self._leader: str | None = None
        self._searching = asyncio.Lock()
        self._failure: LinkError | None = None

    async def call(self, request: Request) -> Reply:
        """Send a request to the zone's leader and return the reply, or raise ``LinkError``.

        If the cached leader fails and the request cannot have run, it finds the leader and retries.
        """
        body = msgspec.msgpack.encode(request)
        if (known := self._leader) is not None:
            try:
                return await self._call(known, body)
            except LinkError as error:
                if error.may_have_run:
                    raise
        return await self._call(await self._find_leader(), body)

    async def introduce(self, known: Successions) -> list[Successions]:
        """Send our signed certificate replacements to each address, and return those received.

        The result has one item for each address that answers. All are asked, because a replaced
        copy of the zone may still listen at one of them.
        """
        body = msgspec.msgpack.encode(known)
        context = self._unchecked
        answers: list[Successions] = []

        async def ask(address: str) -> None:
            """Send the successions to one address, and append its answer, if any, to
            ``answers``.
            """
            with suppress(LinkError, TimeoutError):
                async with asyncio.timeout(INTRODUCTION_SECONDS):
                    answer = await _exchange(
                        self._session, address, wire.SUCCESSIONS, context, body
                    )
                    answers.append(_decode(answer, Successions))

        await asyncio.gather(*map(ask, self._addresses))
        return answers

    async def _call(self, address: str, body: bytes) -> Reply:
        """Post an encoded request and return the reply. On failure, forget this leader address."""
        try:
            answer = await _exchange(self._session, address, wire.CALL, self._mutual, body)
            reply: Reply = _decode(answer, Reply)
        except LinkError, asyncio.CancelledError:  # cancelled at the caller's deadline
            if self._leader == address:
                self._leader = None
            raise
        return reply

    async def _find_leader(self) -> str:
        """Return the leader's address, trying all addresses concurrently unless it is cached.

        Concurrent callers share one search. Raises ``LinkError`` if it fails.
        """
        earlier = self._failure
        async with self._searching:
            if self._leader is not None:
                return self._leader
            if self._failure is not None and self._failure is not earlier:
                raise LinkError(str(self._failure), may_have_run=False)
            try:
                self._leader, _ = await _first(self._addresses, self._greet)
            except LinkError as error:
                self._failure = error
                raise
            return self._leader

    async def _greet(self, address: str) -> None:
        """Verify that the leader listens at an address, and accepts this zone as a member.

        Raises ``Untrusted`` if either zone does not know the other's certificate, and another
        ``LinkError`` if there is no answer.
        """
        try:
            await _exchange(self._session, address, self._hello, self._anonymous, None)
        except Denied as error:
            raise Untrusted(str(error)) from None


async def apply(session: aiohttp.ClientSession, token: Token, sent: Question) -> Answer:
    """Send a request to join the federation to the master in ``token``, and return the answer.

    ``sent`` is an inquiry, which is a dry run, or the application itself.

    Raises:
        LinkError: the master refuses, cannot be reached, or has another certificate than the token
            names.
    """
    foreign: list[str] = []

    async def fetch_certificate(address: str) -> str:
        """Return an address's TLS certificate as PEM, or raise ``LinkError``.

        If it does not match the token's fingerprint, the address is also added to ``foreign``.
        """
        host, _, port = address.rpartition(":")
        try:
            _, writer = await asyncio.open_connection(
                host.strip("[]"), int(port), ssl=wire.client_context(None, None)
            )
        except OSError as error:
            raise LinkError(f"{address}: {_cause(error)}", may_have_run=False) from None
        der = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
        writer.transport.abort()
        if wire.fingerprint(der) != token.fingerprint:
            foreign.append(address)
            raise LinkError(f"{address}: {_FOREIGN}, not the token's", may_have_run=False)
        return ssl.DER_cert_to_PEM_cert(der)

    try:
        address, certificate = await _first(token.addresses, fetch_certificate)
    except LinkError as error:
        if foreign:
            advice = "If the master has replaced its key since, create a new token"
            raise Denied(f"{error}. {advice}", action_error(_FOREIGN)) from None
        raise
    context = wire.client_context(None, certificate)
    is_inquiry = isinstance(sent, Inquiry)
    path, kind = (wire.INQUIRE, Overview | Referral) if is_inquiry else (wire.JOIN, Admission)
    body = await _exchange(session, address, path, context, msgspec.msgpack.encode(sent))
    answer: Answer = _decode(body, kind)
    return answer


async def _first[T](addresses: Sequence[str], ask: Callable[[str], Awaitable[T]]) -> tuple[str, T]:
    """Run ``ask`` on all addresses concurrently, and return the first success's address and result.

    If all fail, it raises ``LinkError`` with all reasons, or ``Untrusted`` if any attempt did.
    """
    reasons = {address: f"{address}: no answer" for address in addresses}
    untrusted: list[str] = []

    async def attempt(address: str) -> tuple[str, T] | None:
        """Return the address and its result, or record why it failed and return None."""
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                return address, await ask(address)
        except LinkError as error:
            reasons[address] = str(error)
            if isinstance(error, Untrusted):
                untrusted.append(address)
        except TimeoutError:
            pass
        return None

    async with Supervisor() as tasks:
        attempts = [tasks.awaited("zone address", attempt(address)) for address in addresses]
        for next_done in asyncio.as_completed(attempts):
            if (success := await next_done) is not None:
                return success

    text = "; ".join(reasons.values()) or "it has no address"
    raise Untrusted(text) if untrusted else LinkError(text, may_have_run=False)


async def _exchange(
    session: aiohttp.ClientSession,
    address: str,
    path: str,
    context: ssl.SSLContext,
    body: bytes | None,
) -> bytearray:
    """POST ``body``, or GET if that is None, and return the body of a 200 response.

    Anything else raises a ``LinkError``, which says whether the request may have run. aiohttp never
    repeats a POST.
    """
    method = "GET" if body is None else "POST"
    url = f"https://{address}{path}"
    try:
        async with session.request(
            method, url, data=body and io.BytesIO(body), ssl=context, allow_redirects=False
        ) as response:
            is_ok = response.status == HTTPStatus.OK
            limit = wire.SUCCESSIONS_BYTES if path == wire.SUCCESSIONS else MESSAGE_MAX
            answer = await wire.read(response.content, limit if is_ok else _ERROR_BYTES)
    except aiohttp.ClientConnectorCertificateError as error:
        raise Untrusted(f"{address}: {date_trouble(error) or _FOREIGN}") from None
    except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
        raise LinkError(f"{address}: {_cause(error)}", may_have_run=False) from None
    except aiohttp.ClientError, OSError:
        raise LinkError(f"{address}: the connection was lost", may_have_run=True) from None
    if is_ok and answer is not None:
        return answer
    text = "the answer is too long" if answer is None else answer.decode(errors="replace")
    if response.status == HTTPStatus.FORBIDDEN:
        failure = received_over_http(Code.ACTION, text, response.headers.get)
        raise Denied(f"{address}: {printable(text)}", failure)
    if response.status == HTTPStatus.NOT_FOUND:
        raise LinkError(
            f"{address} does not know this request: upgrade that zone", may_have_run=False
        )
    may_have_run = is_ok or response.status == wire.UNKNOWN_OUTCOME
    raise LinkError(f"{address}: {printable(text)}", may_have_run=may_have_run)


def _cause(error: Exception) -> str:
    """Return a short explanation of a failure to connect, for error messages."""
    cause = getattr(error, "os_error", error)
    if isinstance(cause, ConnectionRefusedError):
        return "no leader listens there"
    if isinstance(cause, ssl.SSLError):
        return "it is not a federation's port"
    return getattr(cause, "strerror", None) or "no answer"


def _decode(body: bytearray, kind: Any) -> Any:
    """Decode a MessagePack answer as the type ``kind``, or raise ``LinkError``."""
    try:
        return msgspec.msgpack.decode(body, type=kind)
    except (msgspec.MsgspecError, UnicodeError, RecursionError) as error:
        raise LinkError(f"the answer is not understood: {error}", may_have_run=True) from None
