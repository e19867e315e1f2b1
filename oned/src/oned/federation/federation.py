"""Runs the loops that a zone's role in its federation needs, while this server leads.

A *federation probe* exchanges epochs, addresses, expulsions and successions (signed replacements of
certificates) with another zone. A *shared write* changes rows that all zones have, such as users.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial

import msgspec
import structlog

from oned.base.errors import OnedError, StorageError
from oned.controller.tasks import Tasks
from oned.federation import successor
from oned.federation.denials import Denials
from oned.federation.forwarding import Forwarding
from oned.federation.master import Master
from oned.federation.peers import PROBE_SECONDS, Peers
from oned.federation.slave import Slave
from oned.model.access.callers import SERVER
from oned.model.activation import Phase
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, internal_error
from oned.model.federation import membership
from oned.model.federation.membership import ALONE, MEMBERS, Epoch, Membership, MemberZone
from oned.model.federation.messages import (
    Cleanup,
    Connect,
    Done,
    Failed,
    Leave,
    LinkError,
    OtherEpoch,
    Probe,
    Reply,
    Request,
)
from oned.model.federation.successions import Successions
from oned.raft.types import Term
from oned.resources.apps import jobs
from oned.resources.federation import cleanups, keys, roles, status, upkeep
from oned.transactions.changes import Changes

_FAREWELLS = 5
"""How often a zone that has left tries to tell the master, a second apart."""

_log = structlog.get_logger()


class Federation:
    """One server's part in a federation. Call ``leading``, ``following`` and ``changed``.

    Args:
        changes: runs this server's transactions. Its federation callbacks are set here.
        connect: makes the links to other zones.
        addresses: returns this zone's addresses. If that is empty, the stored ones are kept.
    """

    def __init__(
        self,
        changes: Changes,
        connect: Connect,
        addresses: Callable[[Call], tuple[str, ...]] = lambda _call: (),
    ) -> None:
        self._addresses = addresses
        self._changes = changes
        self._services = changes.services
        self._peers = peers = Peers(changes, connect)
        self._master = Master(peers)
        self._slave = Slave(peers)
        self._tasks = Tasks(changes.services.sources.now)
        self._is_leading = False
        self._running_for = ALONE
        forwarding = Forwarding(peers, self._master, self._slave)
        changes.forward = forwarding.forward
        changes.keyed.recall = forwarding.recall
        changes.federation_changed = self.changed

    def leading(self, _term: Term) -> None:
        """Restart the loops for the zone's role, because this server has become the leader."""
        self._stop()
        self._is_leading = True
        self.changed()

    def following(self, _term: Term) -> None:
        """Stop the loops and wake waiting calls, because this server does not lead."""
        self._stop()
        self._is_leading = False
        self._peers.wake()

    def changed(self, _rows: object = None) -> None:
        """Wake waiting tasks, and restart the loops if the zone's membership has changed.

        The loops run only on the leader of an active zone.
        """
        services = self._services
        is_active = self._is_leading and services.phase is Phase.ACTIVE
        if (own := services.membership if is_active else ALONE) != self._running_for:
            self._stop()
            self._start(own)
        self._peers.wake()

    async def handle(self, zone_id: int, request: Request) -> Reply:
        """Run a request of the authenticated zone ``zone_id``, and return the reply.

        Expected errors are returned as a ``Failed`` reply. Raises ``LinkError`` if this server is
        not its zone's leader.
        """
        return await self._master.handle(zone_id, request)

    async def introduce(self, heard: Successions) -> Successions:
        """Store the valid successions from an unauthenticated caller, and return ours."""
        await self._peers.learn(heard, is_from_member=False)
        return self._services.membership.successions

    async def close(self) -> None:
        """Cancel the loops, and wait until they have ended."""
        self.following(self._services.database.term)
        await self._tasks.ended()

    def report(self) -> dict[str, object] | None:
        """Return the federation's status for ``/status``. Only a leader includes the lag.

        Returns None if the zone is not federated, or its database cannot be read.
        """
        with suppress(StorageError):  # The server's own report names that.
            if self._services.membership.epoch:
                return self._report()
        return None

    def _report(self) -> dict[str, object]:
        """Return the stored status, plus a leader's lag, last contacts and errors."""
        services = self._services
        slave = self._slave
        now = self._services.sources.now()
        stored = status.read(services.database.reader, services.now())
        report: dict[str, object] = msgspec.to_builtins(stored)
        report["members"] = [member.zone_id for member in stored.members]
        if services.phase is not Phase.ACTIVE:  # A standby, for one, calls no other zone.
            return report
        if services.membership.is_replaced:
            return report | {"error": membership.REPLACED, "is_replaced": True}
        if self._is_leading and (unaware := self._peers.awareness.unaware()):
            report["unaware_of_key"] = unaware
        report["is_out"] = self._peers.is_out()
        if not services.membership.is_slave:
            report["refused_by"] = self._peers.refusers()
        if self._is_leading and services.membership.is_slave:
            head = slave.master_head
            report |= {
                "is_in_step": slave.is_in_step,
                "master_head": head,
                "lag": None if head is None else max(head - stored.sequence, 0),
                "contact_seconds_ago": None if slave.heard_at is None else now - slave.heard_at,
                "error": slave.error,
            }
        elif self._is_leading:
            pulls = self._master.slaves
            report["waiting"] = self._master.surveyor.waiting
            report["slaves"] = [
                {
                    "zone_id": zone.zone_id,
                    "lag": max(stored.sequence - last.sequence, 0) if last else None,
                    "contact_seconds_ago": now - last.at if last else None,
                }
                for zone in self._peers.others()
                for last in [pulls.get(zone.zone_id)]
            ]
        return report

    def _stop(self) -> None:
        """Cancel the loops, and reset the in-memory state of the master and slave roles."""
        self._tasks.cancel_all()
        self._running_for = ALONE
        self._slave.reset()
        self._peers.refused_since.clear()
        self._master.slaves.clear()
        self._master.surveyor.reset()
        self._master.held_until = 0.0

    def _start(self, own: Membership) -> None:
        """Start the loops that the zone's membership ``own`` needs.

        A standalone zone starts none, nor does one that another copy of it has replaced.
        """
        self._running_for = own
        if own.is_replaced:
            self._slave.error = membership.REPLACED
        if own == ALONE or own.is_replaced:
            return
        self._tasks.start("federation cleanups", self._clean_up)
        self._tasks.start("federation app orders", self._follow_jobs)
        self._tasks.start("federation app results", self._report_jobs)
        announce = partial(successor.announce, self._peers, self._can_write)
        self._tasks.start("federation endpoint", announce)
        if own.is_slave:
            self._tasks.start("federation pulls", self._slave.run)
        if own.recovery:
            self._tasks.start("federation recovery", self._master.surveyor.run)
        if own.epoch:
            self._tasks.start("federation denials", Denials(self._peers, self._slave).run)
            self._tasks.start("federation probes", partial(self._probe_all, own.epoch))
        if own.left:
            self._tasks.start("federation farewell", partial(self._tell_master, own.left))

    async def _probe_all(self, epoch: Epoch) -> None:
        """Probe all other zones every ``PROBE_SECONDS``, until cancelled.

        A slave that has caught up with its master sends no probes, unless it has new addresses or a
        new key to announce. In each round, the master also stores new certificates, expulsions, its
        supported protocol version and its addresses.
        """
        while True:
            services = self._services
            addresses = self._changes.read(self._addresses)
            stored = MEMBERS.get(services.database.reader, services.zone_id)
            if services.membership.successions:
                await self._changes.decide(keys.record)
            if not services.membership.is_slave:
                level = membership.supported(services.database.reader)
                await self._changes.decide(upkeep.keep_up, services.zone_id, level)
            has_moved = bool(addresses and stored and stored.addresses != " ".join(addresses))
            if has_moved or not self._slave.is_in_step or self._peers.awareness.unaware():
                own = services.membership
                probe = Probe(
                    epoch=epoch,
                    addresses=addresses,
                    expelled=own.expelled,
                    successions=own.successions,
                )
                await asyncio.gather(*[self._probe(zone, probe) for zone in self._peers.others()])
            if has_moved and not services.membership.is_slave:
                await self._changes.decide(roles.note_addresses, services.zone_id, addresses)
            await asyncio.sleep(PROBE_SECONDS)

    async def _probe(self, zone: MemberZone, probe: Probe) -> None:
        """Send a probe to a zone, and adopt any newer information in its reply.

        Expected errors, such as an unreachable zone, are ignored.
        """
        # Zones need not reach each other, apart from a slave its master.
        with suppress(OnedError, Failure):
            reply = await self._peers.call(zone, probe, PROBE_SECONDS)
            if isinstance(reply, OtherEpoch):
                await self._peers.hear_keys(zone.zone_id, reply.successions, reply.informed)
                self._peers.told_of(reply.epoch.master.zone_id, reply.master_at)
            expelled = reply.expelled if isinstance(reply, OtherEpoch) else ()
            await self._peers.observe(reply.epoch, expelled)

    def _can_write(self) -> bool:
        """Whether a shared write can be expected to succeed."""
        return self._services.membership.writes_shared or self._slave.is_in_step

    async def _follow_jobs(self) -> None:
        """Update the hosts' work orders whenever a marketplace app's job changes, until cancelled.

        A job is a transfer or deletion of an app's image, which a host of this zone carries out.
        This works while the master is unreachable.
        """
        changes = self._changes
        while await self._peers.wait_until(
            lambda: changes.read(jobs.next_to_follow) is not None, None
        ):
            if (oid := changes.read(jobs.next_to_follow)) is not None:
                await changes.decide(jobs.follow, oid)

    async def _report_jobs(self) -> None:
        """Report finished transfers and deletions of marketplace apps to the master, until
        cancelled.

        Each report is a shared write, so it waits until such writes are possible.
        """
        changes = self._changes
        while await self._peers.wait_until(
            lambda: self._can_write() and changes.read(jobs.next_report), None
        ):
            if result := changes.read(jobs.next_report):
                await changes.carry_out(jobs.REPORT, [*result], SERVER, lambda: SERVER)

    async def _clean_up(self) -> None:
        """Have the master delete the ACL rules and VDC members of this zone's deleted objects.

        This processes their queue until cancelled. A zone that was promoted, or has left, deletes
        them itself.
        """
        services = self._services
        changes = self._changes

        def is_due() -> bool:
            """Return True if a cleanup is queued, and a shared write should succeed now."""
            return self._can_write() and changes.read(cleanups.first) is not None

        while await self._peers.wait_until(is_due, None):
            if (deleted := changes.read(cleanups.first)) is None:
                continue
            if (epoch := services.membership.epoch) and services.membership.is_slave:
                request = Cleanup(epoch=epoch, object_type=deleted.object_type, oid=deleted.oid)
                reply = await self._peers.call(epoch.master, request)
                if not isinstance(reply, Done):
                    reason = reply.text if isinstance(reply, Failed) else "the master has changed"
                    raise internal_error(reason)
            else:
                await changes.decide(cleanups.carry_out, services.zone_id, deleted)
            await changes.decide(cleanups.close, deleted)

    async def _tell_master(self, epoch: Epoch) -> None:
        """Tell the master of ``epoch`` that this zone has left, and then forget that master.

        After ``_FAREWELLS`` attempts without a confirmation, it logs a warning and gives up.
        """
        for _ in range(_FAREWELLS):
            with suppress(LinkError):
                reply = await self._peers.call(epoch.master, Leave(epoch=epoch))
                if isinstance(reply, Done):
                    break
                if isinstance(reply, OtherEpoch):
                    epoch = reply.epoch
            await asyncio.sleep(1.0)
        else:
            _log.warning(
                "the master did not confirm that this zone has left: expel it there",
                master=epoch.master.zone_id,
            )
        await self._changes.decide(roles.forget_master)
