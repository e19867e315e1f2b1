"""Replicates the federation's shared rows from the master into this slave zone."""

import asyncio

import structlog
from msgspec.structs import replace

from oned.agent.backoff import Backoff
from oned.base.errors import OnedError
from oned.federation import joins
from oned.federation.master import WAIT_SECONDS
from oned.federation.peers import Peers
from oned.fitness.clocks import is_future
from oned.model.calls.failures import Failure, internal_error
from oned.model.federation import membership
from oned.model.federation.messages import (
    CALL_SECONDS,
    Batch,
    Failed,
    OtherEpoch,
    Pull,
    UnknownCursor,
)
from oned.resources.federation import copying, imported, owners, promotion

RETRY_SECONDS = (0.05, 2.0)
"""The first and the longest pause after a pull that failed."""

_SILENCE_SECONDS = WAIT_SECONDS + 2.0
"""After so long without a reply, the master counts as unreachable."""

_log = structlog.get_logger()


class Slave:
    """The state of the connection to the master.

    Attributes:
        error: why the last pull failed; empty if it did not.
        failures: counts the pulls that failed.
        failed_since: when the first of consecutive pulls failed.
        master_head: the master's last record, as of ``heard_at``.
    """

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self._changes = peers.changes
        self._services = peers.services
        self.error = ""
        self.failures = 0
        self.failed_since = 0.0
        self.master_head: int | None = None
        self.heard_at: float | None = None
        self._has_caught_up = self._is_needed = False

    def reset(self) -> None:
        """Clear the last error and contact, and mark this zone as not caught up with the master.

        Call it when the zone's role, its master or its leader has changed.
        """
        self.error = ""
        self._has_caught_up = False
        self.master_head = self.heard_at = None

    @property
    def is_in_step(self) -> bool:
        """Whether the master answers, and this zone has caught up with it."""
        if not self._has_caught_up or self.heard_at is None:
            return False
        return self._services.sources.now() - self.heard_at < _SILENCE_SECONDS

    def hurry(self) -> None:
        """Cut the backoff after a failed pull short, because an API call is waiting for the
        master.
        """
        self._is_needed = True
        self._peers.wake()

    async def run(self) -> None:
        """Pull for as long as this zone is a slave."""
        shortest, longest = RETRY_SECONDS
        backoff = Backoff(shortest, shortest + longest)
        pause = 0.0
        while asked := self._changes.read(copying.next_pull):
            self._is_needed = False
            try:
                await self._pull(asked)
            except (OnedError, Failure) as error:
                self._note_failure(str(error) or type(error).__name__)
                pause = backoff.after(pause)
                await asyncio.sleep(shortest)  # A waiting call cuts only the rest short.
                await self._peers.wait_until(lambda: self._is_needed, pause - shortest)
            else:
                if self.error:
                    _log.info("this zone follows its master again")
                self.error = ""
                pause = 0.0
                self._peers.wake()

    def _note_failure(self, reason: str) -> None:
        """Record a failed pull, mark the zone as not caught up, and wake waiting calls.

        Only the first of consecutive failures is logged.
        """
        if not self.error:
            self.failed_since = self._services.sources.now()
            _log.warning("this zone cannot follow its master", reason=reason)
        self.error = reason
        self._has_caught_up = False
        self.failures += 1
        self._peers.wake()

    async def _pull(self, asked: Pull) -> None:
        """Send one pull, and store the records, snapshot pages or newer epoch in the reply.

        If the master does not know the cursor, a snapshot is requested. Instead of pulling, this
        may do a remaining step of a join, or cancel an expired request for the master's role.
        Raises ``Failure`` or ``LinkError`` if the pull fails.
        """
        if asked.cursor is None and await joins.settle_accounts(self._peers):
            return
        if not self._services.membership.trusts(asked.epoch.master):
            raise internal_error(
                f"its master, zone {asked.epoch.master.zone_id}, was expelled. Unless another zone"
                " is the master, run 'onezone federation promote --force'"
            )
        until = self._services.membership.promote_until
        time = self._services.now()
        if 0 < until <= time or is_future(until - promotion.HANDOVER_SECONDS, time):
            reason = self.error or "this zone did not catch up"
            text = f"no handover in {promotion.HANDOVER_SECONDS} s: {reason}"
            await self._changes.decide(promotion.give_up, until, text)
            return
        wants_role = bool(until) and asked.scan is None
        may_wait = self._has_caught_up and not wants_role
        reader = self._services.database.reader
        is_new = imported.is_former_slave(reader)  # Its IDs may mean other accounts anyway.
        request = replace(
            asked,
            may_wait=may_wait,
            wants_role=wants_role,
            level=membership.supported(reader),
            owners=owners.highest(reader) if asked.scan and not is_new else None,
        )
        # A frozen leader must not hide its successor for long. A large batch gets another pull.
        seconds = _SILENCE_SECONDS if may_wait else CALL_SECONDS
        match await self._peers.call(asked.epoch.master, request, seconds):
            case Batch() as batch:
                self.master_head = batch.head
                self.heard_at = self._services.sources.now()
                if batch.records or batch.pages:
                    await self._changes.decide(copying.store, asked, batch)
                next_pull = self._changes.read(copying.next_pull)
                if (
                    next_pull
                    and next_pull.cursor
                    and next_pull.scan is None
                    and next_pull.cursor.sequence >= batch.head
                ):
                    self._has_caught_up = True
            case UnknownCursor() as answer:
                self._has_caught_up = False
                await self._changes.decide(copying.rewind, asked, answer)
            case OtherEpoch(epoch=heard, expelled=expelled):
                await self._peers.observe(heard, expelled)
                if self._services.membership.epoch == asked.epoch:
                    raise internal_error(f"zone {asked.epoch.master.zone_id} is not the master")
            case Failed(text=text):
                if wants_role:
                    await self._changes.decide(promotion.give_up, until, text)
                raise internal_error(text)
            case _:
                raise internal_error("the master's reply does not answer a pull")
