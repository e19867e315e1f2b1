"""Logs users in and out of the console.

A login's ticket, a signed session string, is kept in a cookie that scripts cannot read. A
``Holder`` is an authenticated user, with the login token that they used, if any.
"""

import asyncio
from contextlib import suppress

import structlog
from aiohttp import web
from msgspec import Struct

from oned.api.channels.http_access import Refusal, authenticate
from oned.api.logins.credentials import SERVER_CIPHER
from oned.api.logins.tickets import NO_KEY, Holder, Proof, Ticket
from oned.api.server import Internals
from oned.base.background import Supervisor
from oned.base.errors import StorageError
from oned.console import guards
from oned.console.second_factors import Answer, SecondFactors
from oned.console.viewer import LoggedOut, Viewer, catch_up
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import denials, second_factors, users
from oned.model.accounts.users import User
from oned.model.calls.failures import Failure
from oned.transactions.fair_scheduling import Work

COOKIE = "onezone_session"

REVOKED_SECONDS = 0.5
"""How long a request waits to catch up, so as to learn of revoked logins.

It is shorter than the timeout of a peer that asks for a view, in case the leader hangs.
"""

RETRY_SECONDS = 2.0
UNRECORDED_MAX = 256
"""Logouts that wait for a leader. Further ones take effect on this server only."""

_log = structlog.get_logger()


class _Credentials(Struct, forbid_unknown_fields=True):
    user: str
    password: str


class Logins:
    def __init__(self, api: Internals) -> None:
        self._api = api
        self._services = api.services
        self._factors = SecondFactors(api)
        self._unrecorded = Supervisor()

    def stop(self) -> None:
        """Cancel the retries of logouts that the zone has not recorded yet."""
        self._unrecorded.cancel_all()

    async def viewer(self, request: web.BaseRequest) -> Viewer:
        """Return the user whose ticket is in the request's cookie.

        Raises ``Refusal`` if the ticket is missing or invalid, or this server cannot check it.
        """
        address = self._services.clients.address(request)
        return await self.identify(request.cookies.get(COOKIE, ""), address)

    async def identify(self, session: str, address: str) -> Viewer:
        """Catch up with the leader, and return the user whose ticket is ``session``.

        Raises:
            Refusal: the ticket is invalid, or this server cannot check tickets.
        """
        if Ticket.parse(session):  # Another server may have ended the login.
            await catch_up(self._api, REVOKED_SECONDS)
        with suppress(LoggedOut):
            return Viewer(self._api, session, address)
        if Ticket.parse(session):
            await catch_up(self._api)  # The user or the password may be new.
            # A server that cannot check tickets must not tell a page that its login has ended.
            if User.load(self._services.database.reader, ONEADMIN) is None:
                raise Refusal(503, "This server has no copy of the zone's database yet")
            if self._services.vault.cipher() is None or self._services.observed.lacks_key():
                raise Refusal(503, NO_KEY)
        return Viewer(self._api, session, address)

    async def log_in(self, request: web.BaseRequest) -> web.Response:
        """Check the posted password or login token, and respond with the session cookie.

        If a second factor is needed, the response is a challenge instead. The attempt waits in
        the login queue, and wrong credentials raise ``Refusal``.
        """
        credentials = await guards.read_json(request, _Credentials)
        address = self._services.clients.address(request)
        turns = self._services.turns
        holder = await turns.run(Work(turns.account(address)), self._check(credentials, address))
        return self.admit(request, holder)

    async def take_code(self, request: web.BaseRequest) -> web.Response:
        """Check the posted second-factor code, use it up, and respond with the session cookie.

        If the user has no second factor yet, a right code enrols the one that was offered. Raises
        ``Refusal`` if the code or its challenge is invalid.
        """
        answer = await guards.read_json(request, Answer)
        address = self._services.clients.address(request)
        holder = await self._factors.check(answer, address)
        challenge = Ticket.parse(answer.challenge)
        assert challenge is not None
        now = int(self._services.sources.expiry_time())
        # A login counts from the provider's check, or enrolling a factor would prolong it.
        elapsed = max(now - challenge.began, 0) if holder.user.has_provider else 0
        return self.admit(request, holder, "totp", elapsed=elapsed)

    async def offer_factor(self, request: web.BaseRequest) -> web.Response:
        """Respond to a logged-in user with a new second factor to enrol, and its challenge.

        Nothing is stored until ``take_code`` gets a right code. Raises ``Refusal`` if the user
        already has a factor.
        """
        services = self._services
        viewer = await self.viewer(request)
        if (holder := services.tickets.check(str(viewer.ticket), services.database.reader)) is None:
            raise LoggedOut
        if second_factors.has_one(holder.user):
            raise Refusal(409, "You have a second factor already")
        address = services.clients.address(request)
        return guards.json_response(self._factors.ask(holder, address, began=viewer.ticket.began))

    def admit(
        self, request: web.BaseRequest, holder: Holder, way: str = "password", *, elapsed: int = 0
    ) -> web.Response:
        """Issue a ticket to an authenticated user, audit the login, and respond with the cookie.

        Every login method, named by ``way``, ends here. If a second-factor code is still needed,
        the response is instead a 401 with a ``challenge``. The ticket expires ``elapsed`` seconds
        sooner than usual.
        """
        address = self._services.clients.address(request)
        has_code = holder.proof is Proof.CODE
        if not has_code and second_factors.is_asked(self._services.database.reader, holder.user):
            asked = self._factors.ask(holder, address)
            return guards.json_response(asked | {"error": "Enter your second factor's code"}, 401)
        seconds = max(self._services.config.console.session_seconds - elapsed, 0)
        ticket = self._services.tickets.issue(holder, seconds)
        _log.info("console login", uid=ticket.uid, address=address)
        self._services.audit.login(holder.user.name, address, via="console", way=way)
        response = guards.json_response({"user": holder.user.name})
        response.set_cookie(
            COOKIE,
            str(ticket),
            max_age=ticket.expires - self._services.now(),
            path=guards.PATH,
            httponly=True,
            samesite="Strict",
            # The browser's scheme counts: behind a proxy, this connection may have another.
            secure=request.headers["Origin"].lower().startswith("https:"),
        )
        return response

    async def _check(self, given: _Credentials, address: str) -> Holder:
        """Catch up with the leader, authenticate the credentials, and return their holder.

        Raises:
            Refusal: they are wrong or throttled, or are those of a service account.
        """
        await catch_up(self._api)
        services = self._services
        named = users.by_name(services.database.reader, given.user.partition(":")[0])
        # A service's short-lived token for another user must not turn into a login of hours.
        if ":" in given.user or (named and named.driver == SERVER_CIPHER):
            services.audit.login(given.user, address, via="console", error="AUTHENTICATION")
            raise Refusal(401, "User or password is wrong")
        caller = await authenticate(
            services, f"{given.user}:{given.password}", address, via="console"
        )
        user = denials.load(services.database.reader, caller.uid)
        assert user is not None
        # A token that has expired this instant must still limit the ticket.
        tokens = (token for token in user.tokens if token.token == given.password)
        return Holder(user, next(tokens, None))

    async def log_out(self, request: web.BaseRequest) -> web.Response:
        """Revoke the request's ticket, and respond by deleting the cookie.

        This server refuses the ticket immediately. A background task stores the logout for the
        other servers as soon as there is a leader, unless ``UNRECORDED_MAX`` logouts are already
        waiting. The response waits up to ``RETRY_SECONDS`` for that task.
        """
        services = self._services
        session = request.cookies.get(COOKIE, "")
        ticket = Ticket.parse(session)
        if ticket and (holder := services.tickets.check(session, services.database.reader)):
            services.tickets.end(ticket)
            if self._unrecorded.count < UNRECORDED_MAX:
                # The ended ticket cannot record its own logout, so use an internal one. It has no
                # token, since one for a group may not end logins.
                seconds = ticket.expires - services.now()
                internal_ticket = services.tickets.issue(holder._replace(token=None), seconds)
                address = services.clients.address(request)
                record = self._record(internal_ticket, ticket.login_id, address)
                self._unrecorded.spawn("logout", record, key=ticket.login_id)
                await asyncio.wait([self._unrecorded[ticket.login_id]], timeout=RETRY_SECONDS)
        response = guards.json_response({})
        response.del_cookie(COOKIE, path=guards.PATH)
        return response

    async def _record(self, ticket: Ticket, login_id: str, address: str) -> None:
        """Call ``one.user.logout`` for ``login_id``, so that all servers reject that login.

        ``ticket`` authenticates the call. A failed call is retried until the ticket becomes invalid
        or the database cannot be read.
        """
        with suppress(Refusal, StorageError):
            while True:
                with suppress(Failure):
                    viewer = Viewer(self._api, str(ticket), address)
                    await viewer.write("one.user.logout", login_id)
                    return
                await asyncio.sleep(RETRY_SECONDS)
