"""Decides when the leader looks for receipts to drop: see ``oned.resources.accounts.receipts``."""

from collections import Counter
from collections.abc import Awaitable, Callable

from oned.resources.accounts import receipts
from oned.transactions.fair_scheduling import pause
from oned.transactions.services import TransactionServices

ADDED_MAX = 1000
"""A user's receipts are looked at after so many keyed calls."""

AGE_SECONDS = 3600
"""The interval at which those of all users are looked at."""


class ReceiptTrimmer:
    """Keeps receipts within their limits, and costs an idle zone next to nothing.

    Attributes:
        added: the keyed calls of each user since the last look.
    """

    def __init__(
        self, services: TransactionServices, decide: Callable[..., Awaitable[None]]
    ) -> None:
        self.added = Counter[int]()
        self._services = services
        self._decide = decide
        self._next = 0.0

    async def trim(self) -> None:
        """On the leader, drop the receipts of the users who are due."""
        services = self._services
        database = services.database
        if not database.leads() or services.zone.value.level < receipts.RECEIPTS.level:
            return
        if services.zone_disabled or services.is_read_only:
            return
        for uid in [uid for uid, count in self.added.items() if count >= ADDED_MAX]:
            await self._trim(uid)
        if (now := services.sources.now()) >= self._next:
            user = receipts.next_user(database.reader, -1)
            while user is not None:
                await self._trim(user)
                user = receipts.next_user(database.reader, user)
            self._next = now + AGE_SECONDS

    async def _trim(self, uid: int) -> None:
        await self._decide(receipts.trim, uid)
        del self.added[uid]
        await pause()
