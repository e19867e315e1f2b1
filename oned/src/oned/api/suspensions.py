"""Has the leader suspend users whom their identity provider has verified, but no longer admits.

Such a user may never try to log in again. So a server that cannot have the suspension stored, as
without a leader, keeps it in memory and retries.
"""

import asyncio

import structlog
from msgspec import Struct

from oned.api.leader import Leader
from oned.api.peer_calls import Procedure
from oned.api.services import Services
from oned.base.background import Supervisor
from oned.model.accounts.users import User
from oned.model.calls.failures import Failure
from oned.resources.accounts import suspensions
from oned.transactions.changes import Changes

_PENDING_MAX = 1024
"""Suspensions that a server works on at a time."""

_WAIT_SECONDS = 5.0
"""How long a refused login waits for its suspension to be stored."""

_RETRY_SECONDS = 2.0
_ATTEMPTS = 43_200
"""Enough attempts for a day, after which the user's tokens have expired."""

_NOT_STORED = "a user could not be suspended yet: run 'oneuser disable'"

_log = structlog.get_logger()


class _Account(Struct, frozen=True):
    uid: int
    name: str


_SUSPEND = Procedure("suspensions", _Account, type(None), writes=True, is_idempotent=True)


class Suspensions:
    """Sends suspensions to the leader, and stores them while this server leads."""

    def __init__(self, services: Services, changes: Changes, leader: Leader) -> None:
        self._changes = changes
        self._leader = leader
        self._pending = Supervisor()
        services.peer_calls.serve(_SUSPEND, self._store)

    def stop(self) -> None:
        """Abandon the suspensions that are not stored yet."""
        self._pending.cancel_all()

    def cancel(self, user: User) -> None:
        """Stop retrying the suspension of a user whom the provider has admitted again."""
        self._pending.cancel(user.oid)

    async def request(self, user: User | None) -> None:
        """Start to suspend a user, and wait up to ``_WAIT_SECONDS``. A failure is only logged.

        Does nothing for None, for a disabled user, or if the suspension is already under way.
        """
        if user is None or not user.enabled or user.oid in self._pending:
            return
        if self._pending.count >= _PENDING_MAX:
            _log.warning(_NOT_STORED, user=user.name, error="too many suspensions are waiting")
            return
        self._pending.spawn("suspension", self._send(_Account(user.oid, user.name)), key=user.oid)
        await asyncio.wait([self._pending[user.oid]], timeout=_WAIT_SECONDS)

    async def _send(self, account: _Account) -> None:
        """Ask the leader to suspend a user, up to ``_ATTEMPTS`` times. Log the first failure."""
        for attempt in range(_ATTEMPTS):
            try:
                await self._leader.call(_SUSPEND, account)
                return
            except Failure as failure:
                if attempt == 0:
                    _log.warning(_NOT_STORED, user=account.name, error=failure.text)
            await asyncio.sleep(_RETRY_SECONDS)

    async def _store(self, account: _Account, _address: str) -> None:
        """On the leader, commit a user's suspension."""
        await self._changes.decide(suspensions.suspend, account.uid, account.name)
