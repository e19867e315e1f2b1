"""The private HTTP routes by which servers of 0.5 and earlier call each other on the API port.

Each route is translated to and from a procedure of ``oned.api.peer_calls``, which decides when to
use it. Anyone can reach these routes, so each request has its own proof: a signature, a password
or a token. The formats are frozen. The console's route is in ``oned.console.compat``.

Audit notes are the audit records of calls that changed nothing. A *sign-on* is a login through
OpenID Connect. An ``address`` is that of the client for whom a request is made.
"""

import hashlib
import hmac
from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import urljoin

import msgspec
from aiohttp import web

from oned.api.auditor import STORE_NOTES, NoteBatch
from oned.api.bodies import read_short
from oned.api.channels.onegate.compat import PATH as ONEGATE_PATH
from oned.api.channels.onegate.messages import UPDATE_VM, Reply, Request
from oned.api.forwarding import TIMEOUT_SECONDS, Forwarder, Unsent
from oned.api.http_calls import NOT_RUN
from oned.api.ldap_logins import UPDATE_ACCOUNT
from oned.api.oidc_logins import RECORD_SIGN_ON, VerifiedSignOn
from oned.api.peer_calls import Cause, Destination, PeerFailure, Procedure
from oned.api.services import Services
from oned.base.errors import StorageError
from oned.model.calls import older_servers
from oned.model.calls.failures import Code, Failure, FailureKind, transient
from oned.model.calls.replies import FailedReply, failure_headers
from oned.model.tables import recognition
from oned.resources.accounts import provider_users

AUDIT_PATH = "/audit"
LDAP_PATH = "/ldap-login"
OIDC_PATH = "/oidc-login"

_BODY_MAX = 512 * 1024
_SESSION_MAX = 16 * 1024
_SIGN_ON_MAX = 256 * 1024


class _SignOnFailure(msgspec.Struct, frozen=True):
    code: Code
    text: str
    kind: FailureKind


class PrivateRoutes:
    """Serves the private routes, and registers their clients as the procedures' fallbacks.

    Args:
        services: the server's shared state.
        forwarder: the HTTP client.
        sign: ``ProviderLogins.sign``.

    Attributes:
        routes: the HTTP handlers by path.
    """

    def __init__(
        self, services: Services, forwarder: Forwarder, sign: Callable[[str, str], str]
    ) -> None:
        """Fill ``routes`` with HTTP handlers, and register the functions that call older leaders.

        ``sign`` takes a purpose and a text, and returns their signature by the zone's ``one_key``.
        """
        self._services = services
        self._calls = services.peer_calls
        self._forwarder = forwarder
        self._sign = sign
        self._calls.add_fallback(STORE_NOTES, self._send_notes)
        self._calls.add_fallback(UPDATE_ACCOUNT, self._send_ldap_session)
        self._calls.add_fallback(RECORD_SIGN_ON, self._send_sign_on)
        self._calls.add_fallback(UPDATE_VM, self._send_guest_request)
        self.routes: dict[str, Callable[[web.BaseRequest], Awaitable[web.Response]]] = {
            AUDIT_PATH: self._answer_notes,
            LDAP_PATH: self._answer_ldap_session,
            OIDC_PATH: self._answer_sign_on,
            ONEGATE_PATH: self._answer_guest_request,
        }

    async def _post(
        self,
        leader: Destination,
        procedure: Procedure[Any, Any],
        path: str,
        body: str,
        address: str,
    ) -> bytes:
        """POST to one of the leader's routes. Return the response, or raise ``PeerFailure``."""
        try:
            return await self._forwarder.forward(
                urljoin(leader.member.endpoint, path),
                body.encode(),
                hops=0,
                writes=procedure.writes,
                is_slow=leader.is_slow or procedure.seconds > TIMEOUT_SECONDS,
                is_replaced=leader.is_replaced,
                client=self._services.clients.vouch(address),
            )
        except Unsent as failure:
            raise PeerFailure(Cause.NOT_RUN, failure) from None
        except Failure as failure:
            raise PeerFailure(Cause.UNAVAILABLE, failure) from None

    def _sign_notes(self, body: str) -> str:
        """Return the HMAC of ``body``, a JSON batch of audit notes, or "" if there is no key.

        The key is the one in the database by which the zone's servers recognize each other.
        """
        keys = recognition.read(self._services.database.reader)
        digest = hashlib.sha256(body.encode()).hexdigest()
        return hmac.new(keys[0], f"audit {digest}".encode(), "sha256").hexdigest() if keys else ""

    async def _send_notes(self, leader: Destination, batch: NoteBatch, address: str) -> None:
        """Sign a batch of audit notes, and have an older leader store it."""
        body = msgspec.json.encode(batch).decode()
        signed = f"{self._sign_notes(body)} {body}"
        await self._post(leader, STORE_NOTES, AUDIT_PATH, signed, address)

    async def _answer_notes(self, http: web.BaseRequest) -> web.Response:
        """Check the signature of an older follower's audit notes, and store them."""
        signature, _, body = (await read_short(http, _BODY_MAX)).partition(" ")
        try:
            expected = self._sign_notes(body)
            if not (expected and hmac.compare_digest(expected.encode(), signature.encode())):
                raise web.HTTPForbidden(text="Only the servers of this zone store audit records")
            await self._calls.run(STORE_NOTES, msgspec.json.decode(body, type=NoteBatch))
        except PeerFailure, StorageError:
            raise web.HTTPServiceUnavailable from None
        return web.Response(text="")

    async def _send_ldap_session(self, leader: Destination, session: str, address: str) -> None:
        """Have an older leader update an LDAP user's account, or raise ``PeerFailure``."""
        if response := await self._post(leader, UPDATE_ACCOUNT, LDAP_PATH, session, address):
            text = response.decode()
            if isinstance(response, FailedReply):
                kind = response.kind
            else:
                kind = older_servers.kind_by_wording(Code.INTERNAL, text)
            raise PeerFailure(Cause.FAILED, Failure(Code.INTERNAL, text, kind=kind))

    async def _answer_ldap_session(self, http: web.BaseRequest) -> web.Response:
        """Update an LDAP user's account. The response is empty, or has the failure's text."""
        if not self._calls.serves(UPDATE_ACCOUNT):
            raise web.HTTPNotFound(text="LDAP is off on this server", headers=NOT_RUN)
        session = await read_short(http, _SESSION_MAX)
        try:
            await self._calls.run(UPDATE_ACCOUNT, session, self._services.clients.address(http))
        except PeerFailure as failure:
            return web.Response(text=failure.text, headers=failure_headers(failure.kind))
        return web.Response(text="")

    async def _send_sign_on(
        self, leader: Destination, sign_on: VerifiedSignOn, address: str
    ) -> None:
        """Have an older leader record a single sign-on, or raise ``PeerFailure``."""
        body = msgspec.json.encode(sign_on).decode()
        signed = f"{self._sign('outcome', body)} {body}"
        if response := await self._post(leader, RECORD_SIGN_ON, OIDC_PATH, signed, address):
            failed = msgspec.json.decode(response, type=_SignOnFailure)
            cause = Cause.UNAVAILABLE if older_servers.is_leaderless(failed.text) else Cause.FAILED
            raise PeerFailure(cause, Failure(failed.code, failed.text, kind=failed.kind))

    async def _answer_sign_on(self, http: web.BaseRequest) -> web.Response:
        """Verify and record a single sign-on. The response is empty, or has the failure as JSON."""
        signed = await read_short(http, _SIGN_ON_MAX)
        try:
            await self._calls.run(RECORD_SIGN_ON, self._verify_sign_on(signed))
        except Failure as error:
            # An older follower retries only if it gets this very text.
            must_retry = isinstance(error, PeerFailure) and error.cause is not Cause.FAILED
            failure = transient(older_servers.NO_LEADER) if must_retry else error
            failed = _SignOnFailure(failure.code, failure.text, failure.kind)
            return web.Response(body=msgspec.json.encode(failed))
        return web.Response(text="")

    def _verify_sign_on(self, signed: str) -> VerifiedSignOn:
        """Decode a sign-on. Raise ``Failure`` unless it is signed with this server's one_key."""
        signature, _, body = signed.partition(" ")
        if not hmac.compare_digest(signature.encode(), self._sign("outcome", body).encode()):
            raise provider_users.refusal("This server and the leader have different one_key files")
        return msgspec.json.decode(body, type=VerifiedSignOn)

    async def _send_guest_request(
        self, leader: Destination, request: Request, address: str
    ) -> Reply:
        """Pass a guest's OneGate request to an older leader, and return the reply."""
        body = msgspec.json.encode(request).decode()
        response = await self._post(leader, UPDATE_VM, ONEGATE_PATH, body, address)
        return msgspec.json.decode(response, type=Reply)

    async def _answer_guest_request(self, http: web.BaseRequest) -> web.Response:
        """Answer a guest's OneGate request that an older follower has passed on."""
        if not self._calls.serves(UPDATE_VM):
            raise web.HTTPNotFound(text="OneGate is off on this server")
        try:
            request = msgspec.json.decode(await read_short(http, _BODY_MAX), type=Request)
            reply = await self._calls.run(UPDATE_VM, request, self._services.clients.address(http))
        except msgspec.DecodeError:
            raise web.HTTPBadRequest from None
        except PeerFailure as failure:
            reply = Reply(503, failure.text)
        return web.Response(body=msgspec.json.encode(reply))
