"""Has the leader record a single sign-on: the account, its groups, and that the answer is spent.

The server that has checked the provider's answer signs the outcome with ``one_key``, with which it
could issue any login anyway. Sending the same message again changes nothing.
"""

from __future__ import annotations

import asyncio
import hmac

import msgspec
from aiohttp import web
from msgspec import Struct

from oned.api.bodies import read_short
from oned.api.leader import Leader
from oned.api.logins.tickets import NO_KEY
from oned.api.services import Services
from oned.errors import ProposalError, StorageError
from oned.model.access.callers import SERVER
from oned.model.accounts.users import User
from oned.model.calls import failures
from oned.model.calls.failures import Code, Failure, FailureKind, internal_error, transient
from oned.resources.accounts import provider_users
from oned.resources.accounts.provider_users import Person
from oned.transactions.changes import Changes

PATH = "/oidc-login"

ATTEMPT_SECONDS = 600
"""The time that a user has to log in at the provider."""

LEADER_SECONDS = 15.0
"""How long a login waits for a leader. Its code is used up, so the browser cannot repeat it."""

_RETRY_SECONDS = 0.25
_BODY_MAX = 256 * 1024
_NO_USER = -1
_UPDATING = "Cannot process request, your account is being updated, try again"


class _SignOn(Struct, frozen=True):
    """``attempt`` is a key of ``receipts``; ``request`` tells a retry from a replay."""

    person: Person
    attempt: str
    request: str


class _Failed(Struct, frozen=True):
    code: Code
    text: str
    kind: FailureKind


class ProviderLogins:
    """One for each server, also without a provider: it may lead those that have one."""

    def __init__(self, services: Services, changes: Changes, leader: Leader) -> None:
        self._services = services
        self._changes = changes
        self._leader = leader

    def sign(self, *facts: str) -> str:
        """Return a value that only the zone's servers can compute. Raises ``Failure``."""
        if (cipher := self._services.vault.cipher()) is None:
            raise internal_error(NO_KEY)
        return cipher.sign(msgspec.json.encode(["single sign-on", *facts]).decode())

    def is_open(self, attempt: str) -> bool:
        """Whether an attempt is young enough to be finished."""
        return abs(self._services.now() - int(attempt[:10])) <= ATTEMPT_SECONDS

    async def record(self, person: Person, attempt: str) -> User:
        """Return the account of a verified person, at most once for each attempt.

        Raises:
            Failure: the person may not log in, or the zone has no leader.
        """
        services = self._services
        sign_on = _SignOn(person, attempt, services.sources.token(16))
        try:
            async with asyncio.timeout(LEADER_SECONDS):
                while (user := await self._try(sign_on)) is None:  # noqa: ASYNC110
                    await asyncio.sleep(_RETRY_SECONDS)
        except TimeoutError:
            raise transient(failures.NO_LEADER) from None
        return user

    async def _try(self, sign_on: _SignOn) -> User | None:
        """Return None if the leader has changed, or this server is behind."""
        services = self._services
        person = sign_on.person
        if services.zone.value.is_read_only or services.database.leads():
            try:
                return await self._carry_out(sign_on)
            except ProposalError:
                return None
        text = msgspec.json.encode(sign_on).decode()
        body = f"{self.sign('outcome', text)} {text}".encode()
        try:
            answer = await self._leader.post(PATH, body, _NO_USER, is_slow=True)
        except Failure:
            return None
        if answer:
            failed = msgspec.json.decode(answer, type=_Failed)
            if failed.text == failures.NO_LEADER:
                return None
            raise Failure(failed.code, failed.text, kind=failed.kind)
        await services.freshness.confirm()
        user = provider_users.check(services.database.reader, person)
        is_here = user and self._changes.read(
            provider_users.is_spent, user.oid, sign_on.attempt, sign_on.request
        )
        return user if is_here else None

    async def answer_follower(self, request: web.BaseRequest) -> web.Response:
        """Record a sign-on. The response is empty, or gives the reason."""
        signature, _, text = (await read_short(request, _BODY_MAX)).partition(" ")
        try:
            await self._carry_out(self._opened(signature, text))
        except Failure as error:
            failure = error
        except (ProposalError, StorageError):
            failure = transient(failures.NO_LEADER)
        else:
            return web.Response(text="")
        failed = _Failed(failure.code, failure.text, failure.kind)
        return web.Response(body=msgspec.json.encode(failed))

    def _opened(self, signature: str, text: str) -> _SignOn:
        if not hmac.compare_digest(signature.encode(), self.sign("outcome", text).encode()):
            raise provider_users.refusal("This server and the leader have different one_key files")
        sign_on = msgspec.json.decode(text, type=_SignOn)
        if not self.is_open(sign_on.attempt):
            raise provider_users.refusal("The login took too long. Try again")
        if not self._services.database.leads():
            raise transient(failures.NO_LEADER)
        return sign_on

    async def _carry_out(self, sign_on: _SignOn) -> User:
        services = self._services
        changes = self._changes
        person = sign_on.person
        spent = (sign_on.attempt, sign_on.request)
        user = provider_users.check(services.database.reader, person)
        if user and changes.read(provider_users.is_spent, user.oid, *spent):
            return user  # An old answer must not bring back old groups.
        is_read_only = services.zone.value.is_read_only
        if user is None or user.groups != person.gids:
            arguments = [msgspec.json.encode(person).decode()]
            try:
                await changes.carry_out(
                    provider_users.SYNCHRONIZE, arguments, SERVER, lambda: SERVER
                )
            except (Failure, ProposalError):
                # A standby, or a slave without its master, lets users in with the rights they had.
                may_write = services.membership.writes_shared and not is_read_only
                if may_write or user is None or not user.groups <= person.gids:
                    raise
        user = provider_users.check(services.database.reader, person)
        if user is None or not user.groups <= person.gids:
            raise transient(_UPDATING)
        if not is_read_only:
            await changes.decide(provider_users.spend_sign_on, user.oid, *spent)
        return user
