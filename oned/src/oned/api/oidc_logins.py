"""Records an OpenID Connect sign-on on the leader: the account, its groups and the used attempt.

Any server verifies the provider's answer, and passes the result to the leader. Recording is
idempotent, so the call is retried across a failover.
"""

import asyncio

import msgspec
from msgspec import Struct

from oned.api.leader import Leader
from oned.api.logins.tickets import NO_KEY
from oned.api.peer_calls import Cause, PeerFailure, Procedure
from oned.api.services import Services
from oned.api.suspensions import Suspensions
from oned.base.errors import NotLeader, ProposalError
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
    """A login that the provider has confirmed, and that the leader is to record.

    Attributes:
        person: the user's identity and groups.
        attempt: the attempt's ID, which becomes a key of ``receipts``.
        request: a random token that distinguishes this server's retry from a replay.
    """

    person: Person
    attempt: str
    request: str


RECORD_SIGN_ON = Procedure(
    "single sign-on",
    VerifiedSignOn,
    type(None),
    writes=True,
    seconds=LEADER_SECONDS,
    is_idempotent=True,
)


class ProviderLogins:
    """Records single sign-ons.

    Each server has an instance, even without a configured provider, because it may lead servers
    that have one.
    """

    def __init__(
        self,
        services: Services,
        changes: Changes,
        leader: Leader,
        suspensions: Suspensions | None = None,
    ) -> None:
        self._suspensions = suspensions or Suspensions(services, changes, leader)
        self._services = services
        self._changes = changes
        self._leader = leader
        services.peer_calls.serve(RECORD_SIGN_ON, self._record_for_follower)

    def sign(self, *facts: str) -> str:
        """Return the signature of ``facts`` by the zone's key. Raise ``Failure`` without a key."""
        if (cipher := self._services.vault.cipher()) is None:
            raise internal_error(NO_KEY)
        return cipher.sign(msgspec.json.encode(["single sign-on", *facts]).decode())

    def is_open(self, attempt: str) -> bool:
        """Return True if the attempt began within ``ATTEMPT_SECONDS`` of now."""
        return abs(self._services.now() - int(attempt[:10])) <= ATTEMPT_SECONDS

    async def suspend(self, identity: str) -> None:
        """Suspend the account, if any, of a verified person whom the provider no longer admits."""
        reader = self._services.database.reader
        await self._suspensions.request(provider_users.find(reader, identity))

    async def record(self, person: Person, attempt: str) -> User:
        """Create or update a verified person's account, mark the attempt used, and return the user.

        Retries for up to ``LEADER_SECONDS``. Each attempt succeeds at most once, except in a
        read-only zone, which cannot mark it. A zone that cannot write accounts admits an existing
        user unchanged, if the user has lost no group.

        Raises:
            Failure: the person may not log in, the account cannot be updated, or the zone has no
                leader.
        """
        services = self._services
        sign_on = VerifiedSignOn(person, attempt, services.sources.token(16))
        try:
            async with asyncio.timeout(LEADER_SECONDS):
                while (user := await self._try(sign_on)) is None:  # noqa: ASYNC110
                    await asyncio.sleep(_RETRY_SECONDS)
        except TimeoutError:
            raise transient(failures.NO_LEADER) from None
        self._suspensions.cancel(user)
        return user

    async def _try(self, sign_on: VerifiedSignOn) -> User | None:
        """Try once to record a sign-on, on this server or through the leader.

        Returns:
            The user, or None if the caller should retry because the leader is unavailable or this
            server has not applied the change yet.

        Raises:
            Failure: the sign-on is refused.
        """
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
        is_applied = user and self._changes.read(
            provider_users.is_spent, user.oid, sign_on.attempt, sign_on.request
        )
        return user if is_applied else None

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
        """Create the account or update its groups, mark the attempt used, and return the user.

        A retry of a recorded sign-on changes nothing. A zone that cannot write accounts admits an
        existing user who has lost no group, and a slave suspends one who has. A read-only zone does
        not mark the attempt.

        Raises:
            Failure: the person may not log in, or the account is not up to date.
            ProposalError: a change could not be committed.
        """
        services = self._services
        changes = self._changes
        person = sign_on.person
        spent = (sign_on.attempt, sign_on.request)
        user = provider_users.check(services.database.reader, person)
        if user and changes.read(provider_users.is_spent, user.oid, *spent):
            return user  # An old answer must not bring back old groups.
        is_read_only = services.zone.value.is_read_only
        if user is None or user.is_suspended or user.groups != person.groups_for(user):
            arguments = [msgspec.json.encode(person).decode()]
            try:
                await changes.carry_out(
                    provider_users.SYNCHRONIZE, arguments, SERVER, lambda: SERVER
                )
            except Failure, ProposalError:
                # A standby, or a slave without its master, lets users in with the rights they had.
                may_write = services.membership.writes_shared and not is_read_only
                if may_write or user is None or user.is_suspended:
                    raise
                if not user.groups <= person.groups_for(user):
                    if not is_read_only:
                        await self._suspensions.request(user)
                    raise
        user = provider_users.check(services.database.reader, person)
        if user is None or user.is_suspended or not user.groups <= person.groups_for(user):
            raise transient(_UPDATING)
        if not is_read_only:
            await changes.decide(provider_users.spend_sign_on, user.oid, *spent)
        return user
