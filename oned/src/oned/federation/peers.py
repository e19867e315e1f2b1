"""Calls other zones, learns newer epochs from them, and waits for this zone's rows to change."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Sequence
from contextlib import suppress

import structlog

from oned.errors import ProposalError
from oned.federation.awareness import Awareness
from oned.model.calls.failures import Failure
from oned.model.federation import membership
from oned.model.federation.membership import MEMBERS, Epoch, MemberZone
from oned.model.federation.messages import (
    CALL_SECONDS,
    Connect,
    LinkError,
    Reply,
    Request,
    Untrusted,
)
from oned.model.federation.successions import Successions
from oned.resources.federation import expulsions, keys, promotion, roles
from oned.transactions.changes import Changes

PROBE_SECONDS = 5.0
"""How often the master, and a slave that lacks it, ask the other zones for a newer epoch."""

_REFUSED_SECONDS = 3.0
"""A zone that has just been admitted, or has a new key, may be refused for a moment."""

_log = structlog.get_logger()


class Peers:
    def __init__(self, changes: Changes, connect: Connect) -> None:
        self.changes = changes
        self.services = changes.services
        self._connect = connect
        self._changed = asyncio.Event()
        self._heard: dict[int, Sequence[str]] = {}
        self._told: dict[int, Sequence[str]] = {}
        self.refused_since: dict[int, float] = {}
        self.awareness = Awareness(self.services)

    def wake(self) -> None:
        """Have ``wait_until`` check its conditions again."""
        self._changed.set()
        self._changed = asyncio.Event()

    async def wait_until(self, condition: Callable[[], object], seconds: float | None) -> bool:
        """Return whether the condition holds in time."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not condition():
                    await self._changed.wait()
        return bool(condition())

    async def call(
        self, zone: MemberZone, request: Request, seconds: float = CALL_SECONDS
    ) -> Reply:
        """Send a request once.

        Raises:
            LinkError: there is no reply in time.
        """
        try:
            async with asyncio.timeout(seconds):
                reply = await self._send(zone, request)
        except TimeoutError:
            raise LinkError(f"no answer in {seconds:g} s", may_have_run=True) from None
        except Untrusted:
            self.refused_since.setdefault(zone.zone_id, self.services.sources.now())
            raise
        self.refused_since.pop(zone.zone_id, None)
        return reply

    async def _send(self, zone: MemberZone, request: Request) -> Reply:
        try:
            return await self._connect(self._located(zone)).call(request)
        except Untrusted:
            if not await self._introduce(zone):
                raise
        return await self._connect(self._located(zone)).call(request)

    def refusers(self) -> list[int]:
        """Return the zones that keep refusing this one."""
        long_ago = self.services.sources.now() - _REFUSED_SECONDS
        ids = (it.zone_id for it in self.others())
        return [it for it in ids if self.refused_since.get(it, math.inf) <= long_ago]

    def is_out(self) -> bool:
        """Whether a slave's master, or all of a master's slaves, keep refusing this zone."""
        own = self.services.membership
        if own.epoch is None or own.is_replaced:
            return False
        zones = [own.epoch.master] if own.is_slave else self.others()
        return bool(zones) and {it.zone_id for it in zones} <= set(self.refusers())

    async def _introduce(self, zone: MemberZone) -> bool:
        """Exchange successions with a zone. Return whether that may have helped."""
        known = self.services.membership.successions
        answers = await self._connect(self._located(zone)).introduce(known)
        for heard in answers:
            with suppress(Failure, ProposalError):
                await self.learn(heard, is_from_member=False)
        return any(answers)

    async def learn(self, heard: Successions, *, is_from_member: bool) -> None:
        """Follow other zones' new keys: see ``keys.learn``."""
        if not set(heard) <= set((before := self.services.membership).successions):
            await self.changes.decide(keys.learn, heard, is_from_member=is_from_member)
            if self.services.membership.is_replaced and not before.is_replaced:
                _log.error(membership.REPLACED)

    async def hear_keys(
        self, zone_id: int, heard: Successions, informed: Sequence[int] = ()
    ) -> None:
        """Take in what a member's probe, or its reply to one, says of keys."""
        self.awareness.note(zone_id, heard, informed)
        await self.learn(heard, is_from_member=True)

    def heard_from(self, zone_id: int, addresses: Sequence[str]) -> None:
        """Note a zone's addresses. A slave cannot pull them from a master that has moved."""
        self._heard[zone_id] = addresses

    def told_of(self, zone_id: int, addresses: Sequence[str]) -> None:
        """Note where a third zone reaches it. Two zones that have both moved need that."""
        if addresses:
            self._told[zone_id] = roles.joined_addresses(addresses).split()

    def addresses_of(self, zone: MemberZone) -> tuple[str, ...]:
        """Return the addresses that a zone itself has given last."""
        stored = MEMBERS.get(self.services.database.reader, zone.zone_id) or zone
        return tuple(self._heard.get(zone.zone_id) or stored.addresses.split())

    def _located(self, zone: MemberZone) -> MemberZone:
        """Return a zone with its present certificate and addresses. An epoch may lack them."""
        own = self.services.membership
        stored = MEMBERS.get(self.services.database.reader, zone.zone_id)
        zone = own.followed(zone)
        stored = stored and own.followed(stored)
        known = stored if stored and stored.certificate == zone.certificate else zone
        later = (*self._heard.get(zone.zone_id, ()), *self._told.get(zone.zone_id, ()))
        addresses = dict.fromkeys((*known.addresses.split(), *later))
        return known._replace(addresses=" ".join(addresses))

    def others(self) -> list[MemberZone]:
        known = membership.members(self.services.database.reader)
        return [each for each in known if each.zone_id != self.services.zone_id]

    async def observe(self, heard: Epoch, expelled: Sequence[str] = ()) -> None:
        """Learn another zone's expulsions, and follow its epoch: see ``promotion.observe``."""
        own = self.services.membership
        if own.recovery:  # Its survey hears all zones first, so that no expelled one gets ahead.
            return
        is_ours = own.epoch is not None and own.epoch.federation == heard.federation
        if is_ours and not set(expelled) <= set(own.expelled):
            await self.changes.decide(expulsions.learn, expelled)
        if heard == (before := self.services.membership.epoch):
            return
        await self.changes.decide(promotion.observe, heard)
        if (epoch := self.services.membership.epoch) and epoch.rank != (before and before.rank):
            _log.warning(
                "the federation has a new epoch", epoch=epoch.number, master=epoch.master.zone_id
            )
