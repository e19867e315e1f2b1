"""Runs the loops that a zone's role needs while this server leads."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial

import msgspec
import structlog

from oned.controller.tasks import Tasks
from oned.errors import OnedError, StorageError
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
    """One for each server. Call ``leading``, ``following`` and ``changed``.

    Args:
        changes: of this server.
        connect: makes the links to other zones.
        addresses: returns where they reach this zone; nothing keeps the stored addresses.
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
        changes.forward = Forwarding(peers, self._master, self._slave).forward
        changes.federation_changed = self.changed

    def leading(self, _term: Term) -> None:
        self._stop()
        self._is_leading = True
        self.changed()

    def following(self, _term: Term) -> None:
        self._stop()
        self._is_leading = False
        self._peers.wake()

    def changed(self, _rows: object = None) -> None:
        """Follow a change of the zone's role or phase, or of the federation's log."""
        services = self._services
        is_active = self._is_leading and services.phase is Phase.ACTIVE
        if (own := services.membership if is_active else ALONE) != self._running_for:
            self._stop()
            self._start(own)
        self._peers.wake()

    async def handle(self, zone_id: int, request: Request) -> Reply:
        """Answer another zone: see ``Master.handle``."""
        return await self._master.handle(zone_id, request)

    async def introduce(self, heard: Successions) -> Successions:
        """Exchange successions with anybody: see ``Link.introduce``."""
        await self._peers.learn(heard, is_from_member=False)
        return self._services.membership.successions

    async def close(self) -> None:
        self.following(self._services.database.term)
        await self._tasks.ended()

    def report(self) -> dict[str, object] | None:
        """Describe the federation; None if the zone stands alone. Only a leader knows the lag."""
        with suppress(StorageError):  # The server's own report names that.
            if self._services.membership.epoch:
                return self._report()
        return None

    def _report(self) -> dict[str, object]:
        services = self._services
        slave = self._slave
        now = self._services.sources.now()
        stored = status.read(services.database.reader, services.now())
        found: dict[str, object] = msgspec.to_builtins(stored)
        found["members"] = [each.zone_id for each in stored.members]
        if services.phase is not Phase.ACTIVE:  # A standby, for one, calls no other zone.
            return found
        if services.membership.is_replaced:
            return found | {"error": membership.REPLACED, "is_replaced": True}
        if self._is_leading and (unaware := self._peers.awareness.unaware()):
            found["unaware_of_key"] = unaware
        found["is_out"] = self._peers.is_out()
        if not services.membership.is_slave:
            found["refused_by"] = self._peers.refusers()
        if self._is_leading and services.membership.is_slave:
            head = slave.master_head
            found |= {
                "is_in_step": slave.is_in_step,
                "master_head": head,
                "lag": None if head is None else max(head - stored.sequence, 0),
                "contact_seconds_ago": None if slave.heard_at is None else now - slave.heard_at,
                "error": slave.error,
            }
        elif self._is_leading:
            heard = self._master.slaves
            found["waiting"] = self._master.surveyor.waiting
            found["slaves"] = [
                {
                    "zone_id": zone.zone_id,
                    "lag": max(stored.sequence - last.sequence, 0) if last else None,
                    "contact_seconds_ago": now - last.at if last else None,
                }
                for zone in self._peers.others()
                for last in [heard.get(zone.zone_id)]
            ]
        return found

    def _stop(self) -> None:
        self._tasks.cancel_all()
        self._running_for = ALONE
        self._slave.reset()
        self._peers.refused_since.clear()
        self._master.slaves.clear()
        self._master.surveyor.reset()
        self._master.held_until = 0.0

    def _start(self, own: Membership) -> None:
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
        """Begin and withdraw the orders of apps. This needs no master."""
        changes = self._changes
        while await self._peers.wait_until(
            lambda: changes.read(jobs.next_to_follow) is not None, None
        ):
            if (oid := changes.read(jobs.next_to_follow)) is not None:
                await changes.decide(jobs.follow, oid)

    async def _report_jobs(self) -> None:
        changes = self._changes
        while await self._peers.wait_until(
            lambda: self._can_write() and changes.read(jobs.next_report), None
        ):
            if result := changes.read(jobs.next_report):
                await changes.carry_out(jobs.REPORT, [*result], SERVER, lambda: SERVER)

    async def _clean_up(self) -> None:
        """Work off the queue. A zone that was promoted, or has left, does that by itself."""
        services = self._services
        changes = self._changes

        def is_due() -> bool:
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
