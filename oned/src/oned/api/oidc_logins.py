"""Has the leader record a single sign-on: the account, its groups, and that the attempt is used.

An *attempt* is one visit to the provider's login page, and its ID begins with its start time. Any
server verifies the provider's answer, and passes the result to the leader. Recording the same
result again changes nothing, so the call is retried across a failover.
"""

from __future__ import annotations

import asyncio

import msgspec
from msgspec import Struct

from oned.api.leader import Leader
from oned.api.logins.tickets import NO_KEY
from oned.api.peer_calls import Cause, PeerFailure, Procedure
from oned.api.services import Services
from oned.errors import NotLeader, ProposalError
from oned.model.access.callers import SERVER
from oned.model.accounts.users import User
from oned.model.calls import failures
from oned.model.calls.failures import Failure, internal_error, transient
from oned.resources.accounts import provider_users
from oned.resources.accounts.provider_users import Person
from oned.transactions.changes import Changes

ATTEMPT_SECONDS = 600
"""The time that a user has to log in at the provider."""

LEADER_SECONDS = 15.0
"""How long a login waits for a leader. Its code is used up, so the browser cannot repeat it."""

_RETRY_SECONDS = 0.25
_UPDATING = "Cannot process request, your account is being updated, try again"


class VerifiedSignOn(Struct, frozen=True):
    """``attempt`` is a key of ``receipts``; ``request`` tells a retry from a replay."""

    person: Person
    attempt: str
    request: str


RECORD_SIGN_ON = Procedure(
    "single sign-on", VerifiedSignOn, type(None), writes=True, seconds=LEADER_SECONDS
)


class ProviderLogins:
    """One for each server, also without a provider: it may lead those that have one."""

    def __init__(self, services: Services, changes: Changes, leader: Leader) -> None:
        self._services = services
        self._changes = changes
        self._leader = leader
        services.peer_calls.serve(RECORD_SIGN_ON, self._record_for_follower)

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
        sign_on = VerifiedSignOn(person, attempt, services.sources.token(16))
        try:
            async with asyncio.timeout(LEADER_SECONDS):
                while (user := await self._try(sign_on)) is None:  # noqa: ASYNC110
                    await asyncio.sleep(_RETRY_SECONDS)
        except TimeoutError:
            raise transient(failures.NO_LEADER) from None
        return user

    async def _try(self, sign_on: VerifiedSignOn) -> User | None:
        """Return None if the leader has changed, or this server is behind."""
        services = self._services
        person = sign_on.person
        if services.zone.value.is_read_only or services.database.leads():
            try:
                return await self._carry_out(sign_on)
            except ProposalError:
                return None
        try:
            await self._leader.call(RECORD_SIGN_ON, sign_on)
        except PeerFailure as failure:
            if failure.cause is Cause.FAILED:
                raise
            return None
        await services.freshness.confirm()
        user = provider_users.check(services.database.reader, person)
        is_here = user and self._changes.read(
            provider_users.is_spent, user.oid, sign_on.attempt, sign_on.request
        )
        return user if is_here else None

    async def _record_for_follower(self, sign_on: VerifiedSignOn, _address: str) -> None:
        """On the leader, record a sign-on that another server has verified.

        Raises:
            Failure: the attempt has expired, or the person may not log in.
            ProposalError: this server does not lead, or cannot commit the change.
        """
        if not self.is_open(sign_on.attempt):
            raise provider_users.refusal("The login took too long. Try again")
        if not self._services.database.leads():
            raise NotLeader("this server does not lead")
        await self._carry_out(sign_on)

    async def _carry_out(self, sign_on: VerifiedSignOn) -> User:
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
