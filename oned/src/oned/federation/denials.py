"""Delivers this zone's denials to the federation's master, which may be this zone by now."""

from oned.federation.peers import Peers
from oned.federation.slave import Slave
from oned.model.accounts.denials import DENIALS, Denial
from oned.model.calls.failures import transient
from oned.model.federation.messages import Deny, Done, Failed
from oned.resources.federation import denials, status

ANSWER_SECONDS = 3.0
"""How long a delivery waits for the master's answer, and then for its change to arrive."""


class Denials:
    def __init__(self, peers: Peers, slave: Slave) -> None:
        self._peers = peers
        self._services = peers.services
        self._slave = slave

    async def run(self) -> None:
        """Deliver each user's denials as soon as that is possible, until cancelled."""
        while await self._peers.wait_until(lambda: self._next() is not None, None):
            if (uid := self._next()) is not None:
                await self.deliver(uid)

    def _next(self) -> int | None:
        """Return the ID of a user whose denials can be delivered now, or None."""
        reader = self._services.database.reader
        if self._services.membership.is_slave and not self._slave.is_in_step:
            return None
        uid = denials.next_user(reader)
        return uid if uid is not None and denials.is_settled(reader) else None

    async def deliver(self, uid: int) -> None:
        """Have the master apply a user's denials, and delete them once the change is replicated
        here.

        Raises:
            LinkError, Failure, ProposalError: some denials are still stored. Retrying is safe.
        """
        database = self._services.database
        changes = self._peers.changes
        while sent := DENIALS.find(database.reader, uid=uid, limit=denials.SENT_MAX):
            if not denials.is_settled(database.reader):
                raise transient("not all zones know denials yet, or a snapshot is under way")
            await self._send(sent)
            await changes.decide(denials.close, uid)
            if set(sent) & set(DENIALS.find(database.reader, uid=uid)):
                raise transient("this zone does not show the master's change yet")

    async def _send(self, sent: list[Denial]) -> None:
        """Send denials to the master, and wait briefly for its change to be replicated here.

        A zone that is no slave applies them itself. Raises ``Failure`` if the master refuses.
        """
        own = self._services.membership
        database = self._services.database
        if own.epoch is None or not own.is_slave:
            await self._peers.changes.decide(denials.carry_out, sent)
            return
        request = Deny(epoch=own.epoch, denials=tuple(sent))
        match await self._peers.call(own.epoch.master, request, ANSWER_SECONDS):
            case Done(head=head):
                await self._peers.wait_until(
                    lambda: status.sequence(database.reader) >= head, ANSWER_SECONDS
                )
            case Failed(text=text):
                raise transient(text)
            case _:
                raise transient("the master has changed")
