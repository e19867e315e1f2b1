"""Forwards calls to the leader, with the caller's own session.

Each call is sent once here. ``oned.api.steps.route`` decides whether to repeat it.
"""

import asyncio
import ssl
from collections.abc import AsyncIterator, Callable, Collection
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, NamedTuple

import aiohttp
from cachetools import TTLCache

from oned.agent.trust import system_context
from oned.api.attempts import Attempt, Connector
from oned.api.clients import CLIENT_HEADER
from oned.base.errors import PeerError
from oned.model.calls import replies
from oned.model.calls.failures import Code, Failure, FailureKind, Leaderless, lost, transient
from oned.model.calls.values import with_warnings
from oned.net import descriptors
from oned.net.api_certificates import MEMBER_NAME
from oned.net.resolver import ServerResolver
from oned.resources.accounts import receipts
from oned.template import warnings
from oned.transactions.keyed_semaphores import KeyedSemaphores

HOPS_HEADER = "X-One-Hops"
"""Counts how often a call was forwarded, to stop loops."""

TERM_HEADER = "X-One-Term"
"""The only term in which a forwarded write may run, because its sender repeats it in later ones."""

CONSISTENCY_HEADER = "X-One-Consistency"
LINEARIZABLE = "linearizable"
"""The caller requires a linearizable read. The header is forwarded with the call."""

STALE = "stale"
"""The caller accepts this server's tables as they are, without waiting for a leader."""

NOT_RUN_HEADER = "X-One-Not-Run"
"""Marks our own HTTP errors: the call did not run. A proxy's error gives no such guarantee."""

HOPS_MAX = 2
"""One hop to the leader, and one to its successor if it steps down meanwhile."""

TIMEOUT_SECONDS = 10.0
"""Timeout of a whole forwarded call, as in OpenNebula."""

SLOW_METHODS = frozenset(
    {
        "one.host.check",
        "one.host.forget",
        "one.host.introduce",
        "one.host.scan",
        "one.image.allocate",
        "one.image.clone",
        "one.zone.activate",
        "one.zone.promote",
        "one.zone.setreceiver",
        "one.zone.testreceiver",
    }
)
SLOW_TIMEOUT_SECONDS = 90.0
"""The timeout for ``SLOW_METHODS``, which wait for a host or a receiver.

The leader's own timeout must expire first, so that the client learns the reason.
"""

CONNECTIONS_EACH = 64
"""The most connections for one non-administrator, whose slow calls must not take them all."""

CONNECT_TIMEOUT_SECONDS = 3.0
CONNECTIONS_MAX = 256
"""The most connections to each server.

The limit is per server, so that calls that wait for a frozen leader leave room for its successor.
"""

IDLE_SECONDS = 5.0
"""How long an idle connection is kept for reuse.

It is shorter than the server's keep-alive timeout, so that a reused connection is still open.
"""

_PROXY_SECONDS = 60.0
"""How long an endpoint that has proved to be a proxy is not asked for a peer certificate."""

_OK = 200

_UNREACHABLE = "Cannot process request, the leader cannot be reached"


class _Unverified(Failure):
    """The TLS handshake failed, or the other end is not the member. Nothing was sent."""


class Route(NamedTuple):
    """How to call a member over TLS, with its peer certificate as the proof of who answers.

    Attributes:
        url: its endpoint, with the scheme https.
        context: trusts only the zone's CA.
        verify: raises ``PeerError`` unless a certificate is that member's.
        may_be_proxy: if no peer certificate is presented, verify the endpoint as a client would.
    """

    url: str
    context: ssl.SSLContext
    verify: Callable[[Any], object]
    may_be_proxy: bool = False


class Forwarder:
    """An HTTP client to the other servers' endpoints.

    Args:
        timeout_seconds: for the whole exchange.
        context: verifies proxies, and servers of release 0.7; None uses the system's CAs.

    Attributes:
        confirmed: returns a host name's addresses that are safe to send sessions to if DNS fails.
        route: returns how to call the member at an endpoint, or None to call that URL as it is.
    """

    def __init__(
        self,
        *,
        timeout_seconds: float = TIMEOUT_SECONDS,
        context: ssl.SSLContext | None = None,
    ) -> None:
        self.confirmed: Callable[[str], Collection[str]] = lambda _host: ()
        self.route: Callable[[str], Route | None] = lambda _endpoint: None
        self._context = context
        self._proxies: TTLCache[str, None] = TTLCache(16, _PROXY_SECONDS)
        self._timeout = aiohttp.ClientTimeout(
            total=timeout_seconds, connect=min(CONNECT_TIMEOUT_SECONDS, timeout_seconds)
        )
        self._slow_timeout = aiohttp.ClientTimeout(
            total=SLOW_TIMEOUT_SECONDS, connect=self._timeout.connect
        )
        self._by_user = KeyedSemaphores(CONNECTIONS_EACH)
        self._session: aiohttp.ClientSession | None = None

    def _client(self) -> aiohttp.ClientSession:
        """Return the HTTP session, creating it on first use."""
        if self._session is None:
            self._session = aiohttp.ClientSession(
                connector=Connector(
                    limit=0,
                    limit_per_host=CONNECTIONS_MAX,
                    keepalive_timeout=IDLE_SECONDS,
                    ssl=self._context or system_context(),
                    resolver=ServerResolver(self.confirmed, max_age=1.0),
                    use_dns_cache=False,
                ),
                timeout=self._timeout,
                cookie_jar=aiohttp.DummyCookieJar(),
                auto_decompress=False,
            )
        return self._session

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()
            self._session = None

    @asynccontextmanager
    async def turn(self, uid: int | str, term: int = 0) -> AsyncIterator[None]:
        """Acquire one of a user's ``CONNECTIONS_EACH`` slots for calls to the leader of ``term``.

        The slot is held until the block ends. Calls that are made for no user pass the name of
        their procedure as ``uid``.

        Raises:
            Failure: no slot became free in time.
        """
        connections = self._by_user[uid, term]
        try:
            async with asyncio.timeout(self._timeout.total):
                await connections.acquire()
        except TimeoutError:
            raise transient(
                f"Cannot process request, {CONNECTIONS_EACH} of your calls wait for the leader,"
                " try again"
            ) from None
        try:
            yield
        finally:
            connections.release()

    async def forward(
        self,
        endpoint: str,
        body: bytes,
        *,
        hops: int,
        writes: bool,
        linearizable: bool = False,
        is_slow: bool = False,
        is_replaced: Callable[[], bool] = lambda: False,
        is_repeatable: bool = False,
        client: str = "",
        key: str = "",
        term: int = 0,
    ) -> bytes:
        """Send a call to ``endpoint``, and return the response unchanged.

        Args:
            endpoint: the other server's XML-RPC URL.
            body: the request, unchanged.
            hops: how often it was forwarded before.
            writes: whether it can change anything.
            linearizable: whether the caller requires a linearizable read.
            is_slow: whether to use the longer ``SLOW_TIMEOUT_SECONDS``.
            is_replaced: returns True once another server leads, which ends the wait for a dead one.
            is_repeatable: it also ends the wait for a frozen one.
            client: the client's signed address, from ``Clients.vouch``.
            key: the call's idempotency key.
            term: the value of ``TERM_HEADER``, or 0.

        Raises:
            Leaderless: there is no answer. Its kind says whether a write may have run.
            Failure: the other end is not the member.
        """
        headers = {"Content-Type": "text/xml", HOPS_HEADER: str(hops + 1)}
        if linearizable:
            headers[CONSISTENCY_HEADER] = LINEARIZABLE
        if client:
            headers[CLIENT_HEADER] = client
        if key:
            headers[receipts.HEADER] = f'"{key}"'
        if term:
            headers[TERM_HEADER] = str(term)
        attempt = partial(Attempt, is_replaced, is_repeatable=is_repeatable)
        timeout = self._slow_timeout if is_slow else self._timeout
        post = partial(self._post, writes=writes, data=body, headers=headers, timeout=timeout)
        route = self.route(endpoint)
        if route is None or (route.may_be_proxy and endpoint in self._proxies):
            return await post(endpoint, attempt())
        try:
            verified = attempt(route.verify)
            return await post(route.url, verified, ssl=route.context, server_hostname=MEMBER_NAME)
        except _Unverified:
            if not route.may_be_proxy:
                raise
        answer = await post(route.url, attempt())
        self._proxies[endpoint] = None
        return answer

    async def _post(self, url: str, attempt: Attempt, *, writes: bool, **options: Any) -> bytes:
        """Send one request with aiohttp's ``options``, and return or raise as ``forward`` does."""
        try:
            # aiohttp retries only idempotent HTTP methods, so it never repeats a POST.
            async with (
                attempt.watched(),
                self._client().post(url, allow_redirects=False, **options) as response,
            ):
                if response.status == _OK:
                    return _with_headers(await response.read(), response)
                cause = f"the leader answered HTTP {response.status}"
                if NOT_RUN_HEADER in response.headers:
                    failure = transient(f"Cannot process request, {cause}")
                else:
                    failure = lost(cause, writes=writes)
        except (PeerError, aiohttp.ClientSSLError) as error:
            raise _Unverified(
                Code.INTERNAL, _unreachable(error), kind=FailureKind.TRANSIENT
            ) from None
        except (
            aiohttp.ClientConnectorError,
            aiohttp.ConnectionTimeoutError,
            aiohttp.InvalidURL,
        ) as error:
            # No connection: the call cannot have reached the leader.
            failure = transient(_unreachable(error))
        except TimeoutError:
            if attempt.is_abandoned and attempt.is_unsent:
                failure = transient(_UNREACHABLE)
            else:
                failure = lost("the leader did not answer in time", writes=writes)
        except aiohttp.ClientError:
            failure = lost("the connection to the leader was lost", writes=writes)
        raise Leaderless(failure)


def _unreachable(error: Exception) -> str:
    """Return the message for a failed connection to the leader.

    It names the cause if that is a lack of file descriptors, a refused certificate or a DNS error.
    """
    if descriptors.is_exhaustion(error):
        return f"{_UNREACHABLE}: this server has run out of file descriptors"
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        reason = getattr(error.certificate_error, "verify_message", "it is not trusted")
        return f"{_UNREACHABLE}: its certificate is refused ({reason})"
    if isinstance(error, PeerError):
        return f"{_UNREACHABLE}: its certificate is refused ({error})"
    if isinstance(error, aiohttp.ClientConnectorDNSError):
        return f"{_UNREACHABLE}: its name cannot be resolved"
    return _UNREACHABLE


def _with_headers(body: bytes, response: aiohttp.ClientResponse) -> bytes:
    """Return the leader's response body, annotated with its failure kind or its warnings.

    Both are read from the HTTP headers.
    """
    headers = response.headers
    if kind := replies.read_kind(headers.get(replies.KIND_HEADER)):
        details = (headers.get(replies.ATTRIBUTE_HEADER), headers.get(replies.REASON_HEADER))
        return replies.failed(body, kind, *map(replies.read_attribute, details))
    return with_warnings(body, warnings.from_headers(headers.getall(warnings.HEADER, ())))
