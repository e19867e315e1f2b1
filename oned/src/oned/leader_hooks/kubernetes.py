"""The resident ``kubernetes`` hook: points the zone's leader Service at this pod.

    RAFT_LEADER_HOOK = [ COMMAND = "kubernetes", ARGUMENTS = "leader zone-leader" ]

The Service has no selector. The leader writes its EndpointSlice, with the pod's token and
compare-and-swap. ``endpoint_slice`` decides, and this module does the I/O. The leader reconciles
the slice periodically, which repairs a lost write or a change by someone else.

A server that steps down leaves the slice unchanged. It can forward calls, whereas an empty slice
would refuse them until the next leader has written it. Only a server that shuts down removes
itself, unless it has already been replaced.
"""

import asyncio
import contextlib
import ipaddress
import json
import os
import re
import ssl
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import aiohttp
import structlog

from oned.agent.backoff import Backoff
from oned.agent.trust import client_context
from oned.base import constants
from oned.base.errors import ConfigError, HookError
from oned.leader_hooks.endpoint_slice import (
    Keep,
    Me,
    Write,
    Yield,
    decide,
    decide_release,
    decide_second,
    term_of,
)
from oned.leader_hooks.rehearsal import Costly
from oned.leader_hooks.resident import Side
from oned.leader_hooks.witness import ClusterWitness

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from oned.config import Environment
    from oned.leader_hooks.resident import Occasion

__all__ = ["KubernetesHook"]

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
"""Where Kubernetes puts a pod's ``token``, ``ca.crt`` and ``namespace``."""

ASSERT_SECONDS = 2.0
"""The interval at which the leader checks the slice."""

REQUEST_SECONDS = 1.0
"""The timeout of one request, which limits the time lost on a dead API server."""

RELEASE_SECONDS = 1.0
"""How long a stopping server tries to remove itself from the slice."""

REHEARSE_SECONDS = 5.0
"""The interval at which any server reads the slice and writes it as a dry run."""

RETRY = Backoff(first=0.05, most=0.5)
CONFLICTS_MAX = 5
"""Consecutive write conflicts before backing off.

Each had a winner, so they do not go on forever.
"""

REPEAT_SECONDS = 60.0
"""The minimum interval between log lines about the same problem."""

ANSWER_BYTES = 1024 * 1024
FIELD_MANAGER = "oned"

_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_PORT_MAX = 65535
_log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class _Request:
    """The parsed arguments of the hook."""

    side: Side
    endpoint_slice: str
    port: int


class _Conflict(Exception):
    """The slice has changed since it was read."""


class KubernetesHook:
    """Writes the leader's EndpointSlice.

    Args:
        environment: must have the pod's name, address, node and namespace.
        directory: has the service account's files.
        url: the API server's; from ``KUBERNETES_SERVICE_HOST`` and ``_PORT`` if None.
    """

    def __init__(
        self,
        environment: Environment,
        directory: Path = SERVICE_ACCOUNT,
        url: str | None = None,
        environ: Mapping[str, str] = os.environ,
    ) -> None:
        self._environment = environment
        self._directory = directory
        self.witness = ClusterWitness(directory / "token")
        self._url = url if url is not None else _api_server(environ)
        self._session: aiohttp.ClientSession | None = None
        self._trouble: tuple[str, float] = ("", 0.0)
        self._last_claim: tuple[_Request, int, Me] | None = None
        self._confirmed: float | None = None
        self._rehearsal = Costly(REHEARSE_SECONDS, ASSERT_SECONDS)

    def unconfirmed_seconds(self) -> float | None:
        """Return the time since the slice was last seen to point here, or None if not leading."""
        if self._confirmed is None:
            return None
        return asyncio.get_running_loop().time() - self._confirmed

    def check(self, arguments: Sequence[str]) -> None:
        """Raise ``ConfigError`` for invalid arguments, or for a leader hook outside a pod.

        For a leader hook, this also enables ``witness``, which notes the log's position on the
        slice so that a rollback of all volumes can be detected.
        """
        if _parse(arguments).side is Side.FOLLOWER:
            return
        self.witness.is_used = True
        if not self._url:
            raise ConfigError("the kubernetes hook needs KUBERNETES_SERVICE_HOST and _PORT: a pod")
        try:
            ipaddress.ip_address(self._environment.pod_ip)
        except ValueError as error:
            raise ConfigError(
                "the kubernetes hook needs the pod's address in ONED_POD_IP, "
                f"not {self._environment.pod_ip!r}"
            ) from error

    async def run(self, arguments: Sequence[str], occasion: Occasion) -> None:
        """Keep the slice pointing here until cancelled, or until a newer leader takes it.

        As a follower hook, it does nothing.
        """
        request = _parse(arguments)
        if request.side is Side.FOLLOWER:
            return
        me = self._me(request, occasion.server_name)
        log = _log.bind(hook="kubernetes", slice=request.endpoint_slice, term=occasion.term)
        self._last_claim = (request, occasion.term, me)
        self._confirmed = asyncio.get_running_loop().time()
        try:
            await self._hold(request, occasion.term, me, log)
        finally:
            self._confirmed = None
            self._trouble = ("", 0.0)

    async def rehearse(self, arguments: Sequence[str], *, afresh: bool) -> str:
        """Return why this server cannot write the slice, or "".

        The reason is the running hook's current error, or else that of a cached dry run. ``afresh``
        ignores a cached success.
        """
        request = _parse(arguments)
        error = self._trouble[0] or await self._rehearsal.error(
            lambda: self._dry_run(request), afresh=afresh
        )
        return error and f"cannot write the EndpointSlice {request.endpoint_slice}: {error}"

    async def _dry_run(self, request: _Request) -> None:
        """Read the slice, and write it back as a dry run.

        Raises ``HookError`` if this server, as the leader, would be unable to point the slice at
        itself.
        """
        observed = await self._call("GET", request)
        me = self._me(request, self._environment.server_name)
        decide(observed, term=(term_of(observed) or 0) + 1, me=me)  # for its errors
        with contextlib.suppress(_Conflict):  # the right to write is checked first
            await self._call("PUT", request, observed, is_dry_run=True)

    def _me(self, request: _Request, name: str) -> Me:
        """Return this pod's details for the slice, under the server name ``name``."""
        return Me(
            name=name,
            address=self._environment.pod_ip,
            port=request.port,
            pod=self._environment.pod_name or name,
            namespace=self._namespace(),
            node=self._environment.node_name,
        )

    async def close(self) -> None:
        """Try once to remove this server from the slice, if it is still there, and close the
        connection.
        """
        led = self._last_claim
        self._last_claim = None
        if led is not None:
            await self._release(*led)
        await self._close_session()

    async def _close_session(self) -> None:
        session = self._session
        self._session = None
        if session is not None:
            await session.close()

    async def _hold(self, request: _Request, term: int, me: Me, log: Any) -> None:
        """Reconcile the slice periodically and retry errors. Return when another leader has it."""
        pauses = iter(RETRY)
        while True:
            try:
                decision = await self._reconcile(request, term, me)
            except HookError as error:
                self._report(str(error), log)
                await asyncio.sleep(next(pauses))
                continue
            pauses = iter(RETRY)
            self._trouble = ("", 0.0)
            match decision:
                case Yield(seen, leader):
                    log.warning("route left to another leader", seen_term=seen, leader=leader)
                    return
                case Write():
                    log.info("route points here", address=me.address, port=me.port)
                case Keep():
                    pass
            self._confirmed = asyncio.get_running_loop().time()
            await self._route_second_family(request, term, me)
            await asyncio.sleep(ASSERT_SECONDS)

    async def _route_second_family(self, request: _Request, term: int, me: Me) -> None:
        """On a dual-stack pod, point the slice of the second IP family here too.

        A failure is only logged, because the operator repairs it.
        """
        for address in self._environment.pod_ips[1:]:
            name = f"{request.endpoint_slice}-ipv{6 if ':' in address else 4}"
            second = replace(request, endpoint_slice=name)
            try:
                observed = await self._call("GET", second)
                decision = decide_second(observed, me=replace(me, address=address))
                if isinstance(decision, Keep):
                    return
                if not isinstance(await self._reconcile(request, term, me), Yield):
                    await self._call("PUT", second, decision.slice)
            except (HookError, _Conflict) as error:
                _log.debug("second route not written", slice=name, error=str(error))

    async def _reconcile(self, request: _Request, term: int, me: Me) -> Write | Keep | Yield:
        """Read the slice, point it here if needed and allowed, and return that decision.

        Raises ``HookError`` if a request fails, or after ``CONFLICTS_MAX`` write conflicts.
        """
        for _ in range(CONFLICTS_MAX):
            endpoint_slice = await self._call("GET", request)
            self.witness.note(endpoint_slice)
            decision = decide(endpoint_slice, term=term, me=me)
            if isinstance(decision, Write):
                try:
                    await self._call("PUT", request, self.witness.marked(decision.slice))
                except _Conflict:
                    continue
            return decision
        raise HookError(f"the EndpointSlice changed {CONFLICTS_MAX} times under our hands")

    async def _release(self, request: _Request, term: int, me: Me) -> None:
        """Try once to remove this server from the slice. A failure is only logged."""
        log = _log.bind(hook="kubernetes", slice=request.endpoint_slice, term=term)
        with contextlib.suppress(TimeoutError, HookError, _Conflict):
            async with asyncio.timeout(RELEASE_SECONDS):
                decision = decide_release(await self._call("GET", request), term=term, me=me)
                if isinstance(decision, Write):
                    await self._call("PUT", request, self.witness.marked(decision.slice))
                    log.info("route no longer points here")
                return
        log.info("route not taken back, the next leader takes it")

    async def _call(
        self,
        method: str,
        request: _Request,
        body: dict[str, Any] | None = None,
        *,
        is_dry_run: bool = False,
    ) -> dict[str, Any]:
        """GET or PUT the request's EndpointSlice, and return the slice in the response.

        Raises:
            HookError: the request failed or was refused.
            _Conflict: the object has changed since it was read.
        """
        path = (
            f"{self._url}/apis/discovery.k8s.io/v1/namespaces/{self._namespace()}"
            f"/endpointslices/{request.endpoint_slice}"
        )
        options = {"fieldManager": FIELD_MANAGER} | ({"dryRun": "All"} if is_dry_run else {})
        try:
            async with self._connection().request(
                method,
                path,
                json=body,
                params=options if body is not None else None,
                headers={"Authorization": f"Bearer {self._token()}"},
                allow_redirects=False,
            ) as answer:
                content = await answer.content.read(ANSWER_BYTES)
                while chunk := await answer.content.read(ANSWER_BYTES):
                    content += chunk
                    if len(content) > ANSWER_BYTES:
                        raise HookError(f"{method} {path}: answer too long")
        except aiohttp.ClientSSLError as error:
            await self._close_session()  # the CA may have been renewed: read it again
            raise HookError(f"{method} {path}: {error}") from error
        except (aiohttp.ClientError, TimeoutError) as error:
            raise HookError(f"{method} {path}: {str(error) or 'no answer in time'}") from error
        if answer.status == 409:  # noqa: PLR2004
            raise _Conflict
        if answer.status != 200:  # noqa: PLR2004
            raise HookError(f"{method} {path}: {answer.status} {_reason(content)}")
        return _parsed_slice(content, f"{method} {path}")

    def _connection(self) -> aiohttp.ClientSession:
        """Return the HTTP session, which stays open across requests and terms."""
        if self._session is None or self._session.closed:
            tls: ssl.SSLContext | bool = True
            if self._url.startswith("https:"):
                tls = _tls(self._directory / "ca.crt")
            self._session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(ssl=tls, limit=2, keepalive_timeout=60),
                timeout=aiohttp.ClientTimeout(total=REQUEST_SECONDS),
                cookie_jar=aiohttp.DummyCookieJar(),
            )
        return self._session

    def _token(self) -> str:
        """Read the service account's token from its file, or raise ``HookError``."""
        # Read each time: Kubernetes replaces it about every hour, and it is in memory anyway.
        path = self._directory / "token"
        try:
            token = path.read_text(encoding="ascii").strip()
        except (OSError, ValueError) as error:
            raise HookError(f"{path} cannot be read: {type(error).__name__}") from error
        if not token or not token.isprintable():
            raise HookError(f"{path} holds no token")
        return token

    def _namespace(self) -> str:
        """Return the namespace from ONED_NAMESPACE or the service account, or raise
        ``HookError``.
        """
        if self._environment.namespace:
            return self._environment.namespace
        path = self._directory / "namespace"
        try:
            namespace = path.read_text(encoding="ascii").strip()
        except (OSError, ValueError) as error:
            raise HookError(f"{path} cannot be read, nor is ONED_NAMESPACE set") from error
        if not _NAME.fullmatch(namespace):
            raise HookError(f"{path} holds no namespace")
        return namespace

    def _report(self, trouble: str, log: Any) -> None:
        """Remember the current error, and log it if it is new or ``REPEAT_SECONDS`` have passed."""
        now = asyncio.get_running_loop().time()
        if trouble != self._trouble[0] or now - self._trouble[1] > REPEAT_SECONDS:
            self._trouble = (trouble, now)
            log.warning("route not written, trying again", error=trouble)


def _parse(arguments: Sequence[str]) -> _Request:
    """Parse ``leader|follower <endpointslice> [port]``, or raise ``ConfigError``."""
    usage = 'ARGUMENTS of the kubernetes hook are "leader|follower <endpointslice> [port]"'
    complaint = f"not {' '.join(arguments)!r}"
    if not 2 <= len(arguments) <= 3 or arguments[0] not in (Side.LEADER, Side.FOLLOWER):  # noqa: PLR2004
        raise ConfigError(f"{usage}, {complaint}")
    if not _NAME.fullmatch(arguments[1]):
        raise ConfigError(f"{usage}; {arguments[1]!r} cannot be an EndpointSlice's name")
    port = constants.RPC_PORT
    if len(arguments) > 2:  # noqa: PLR2004
        text = arguments[2]
        port = int(text) if text.isascii() and text.isdecimal() and len(text) < 6 else 0  # noqa: PLR2004
        if not 1 <= port <= _PORT_MAX:
            raise ConfigError(f"{usage}; port is 1 to {_PORT_MAX}, not {text!r}")
    return _Request(Side(arguments[0]), arguments[1], port)


def _api_server(environ: Mapping[str, str]) -> str:
    """Return the API server's URL from a pod's environment, or "" if that does not name it."""
    host = environ.get("KUBERNETES_SERVICE_HOST")
    port = environ.get("KUBERNETES_SERVICE_PORT")
    if not host or not port:
        return ""
    return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"


def _tls(authority: Path) -> ssl.SSLContext:
    """Return a client TLS context that trusts the CA in this file, or raise ``HookError``."""
    try:
        context = client_context(authority)
    except (OSError, ssl.SSLError) as error:
        raise HookError(f"{authority} is no usable CA: {error}") from error
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # A cluster's CA may be an intermediate.
    return context


def _parsed_slice(content: bytes, what: str) -> dict[str, Any]:
    """Parse an EndpointSlice from JSON, or raise a ``HookError`` that begins with ``what``."""
    try:
        parsed = json.loads(content)
    except ValueError as error:
        raise HookError(f"{what}: the answer is no JSON") from error
    if not isinstance(parsed, dict) or not isinstance(parsed.get("metadata"), dict):
        raise HookError(f"{what}: the answer is no EndpointSlice")
    return parsed


def _reason(content: bytes) -> str:
    """Return the message of the API server's Status object, or else the start of the body."""
    with contextlib.suppress(ValueError, AttributeError):
        return str(json.loads(content).get("message", ""))[:300]
    return content[:100].decode(errors="replace")
