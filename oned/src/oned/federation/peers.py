"""Calls the other zones of a federation, and stores the epochs and keys that they report.

A zone refuses this one if either does not trust the other's certificate.
"""

import asyncio
import math
from collections.abc import Callable, Sequence
from contextlib import suppress

import structlog
from msgspec.structs import replace

from oned.base.errors import ProposalError
from oned.federation.awareness import Awareness
from oned.model.accounts import protection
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
from oned.resources.zone.credentials import conversion
from oned.transactions.changes import Changes

PROBE_SECONDS = 5.0
"""How often the master, and a slave that is not up to date, ask other zones for a newer epoch."""

_REFUSED_SECONDS = 3.0
"""How long a refusal must last to count. A new member or key may be refused for a moment."""

_log = structlog.get_logger()


class Peers:
    """The links to other zones, and a way to wait for changes of this zone's rows."""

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
        """Wait up to ``seconds`` (None: forever) for a condition, and return whether it holds.

        It is checked again after each ``wake``.
        """
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not condition():
                    await self._changed.wait()
        return bool(condition())

    async def call(
        self, zone: MemberZone, request: Request, seconds: float = CALL_SECONDS
    ) -> Reply:
        """Send a request to a zone, return its reply, and update ``refused_since``.

        The request runs at most once. If either zone protects its credentials, the other follows.

        Raises:
            LinkError: the zone refuses this one, or there is no reply in time.
            Failure, ProposalError: the reply has protected rows, and this zone cannot follow.
        """
        if self.services.membership.epoch and protection.is_on(self.services.database.reader):
            request = replace(request, is_protected=True)
        try:
            async with asyncio.timeout(seconds):
                reply = await self._send(zone, request)
        except TimeoutError:
            raise LinkError(f"no answer in {seconds:g} s", may_have_run=True) from None
        except Untrusted:
            self.refused_since.setdefault(zone.zone_id, self.services.sources.now())
            raise
        self.refused_since.pop(zone.zone_id, None)
        await self.follow_protection(reply)
        return reply

    async def follow_protection(self, message: Request | Reply) -> None:
        """Turn on the protection of credentials if a member's message says that it has done so.

        This is no shared row, so that neither a restore nor a forced promotion can turn it off.
        """
        reader = self.services.database.reader
        if message.is_protected and not protection.is_on(reader):
            await self.changes.decide(conversion.begin)

    async def _send(self, zone: MemberZone, request: Request) -> Reply:
        """Send a request to ``zone``, and return the reply.

        If the zone refuses, the two zones exchange their successions. The request is then sent once
        more if any successions were received; otherwise ``Untrusted`` is raised.
        """
        try:
            return await self._connect(self._located(zone)).call(request)
        except Untrusted:
            if not await self._introduce(zone):
                raise
        return await self._connect(self._located(zone)).call(request)

    def refusers(self) -> list[int]:
        """Return the IDs of the zones that have refused this one for ``_REFUSED_SECONDS``."""
        long_ago = self.services.sources.now() - _REFUSED_SECONDS
        ids = (zone.zone_id for zone in self.others())
        return [zone_id for zone_id in ids if self.refused_since.get(zone_id, math.inf) <= long_ago]

    def is_out(self) -> bool:
        """Whether a slave's master, or all of a master's slaves, keep refusing this zone."""
        own = self.services.membership
        if own.epoch is None or own.is_replaced:
            return False
        zones = [own.epoch.master] if own.is_slave else self.others()
        return bool(zones) and {it.zone_id for it in zones} <= set(self.refusers())

    async def _introduce(self, zone: MemberZone) -> bool:
        """Send a zone our successions, and store its valid ones. Return True if it sent any."""
        known = self.services.membership.successions
        answers = await self._connect(self._located(zone)).introduce(known)
        for heard in answers:
            with suppress(Failure, ProposalError):
                await self.learn(heard, is_from_member=False)
        return any(answers)

    async def learn(self, heard: Successions, *, is_from_member: bool) -> None:
        """Store the successions in ``heard`` that extend a member's chain of certificates.

        A predecessor of a known certificate is accepted only with ``is_from_member``, which says
        that the sender is authenticated. Logs an error if another copy of this zone turns out to
        have replaced it. Raises ``Failure`` if such a succession is forged.
        """
        if not set(heard) <= set((before := self.services.membership).successions):
            await self.changes.decide(keys.learn, heard, is_from_member=is_from_member)
            if self.services.membership.is_replaced and not before.is_replaced:
                _log.error(membership.REPLACED)

    async def hear_keys(
        self, zone_id: int, heard: Successions, informed: Sequence[int] = ()
    ) -> None:
        """Store the successions that the member ``zone_id`` sent, and record that it knows them.

        ``informed`` lists further zones that, by that member's report, know our current
        certificate.
        """
        self.awareness.note(zone_id, heard, informed)
        await self.learn(heard, is_from_member=True)

    def heard_from(self, zone_id: int, addresses: Sequence[str]) -> None:
        """Remember the addresses that a zone has reported for itself.

        A slave cannot pull them from a master that has moved.
        """
        self._heard[zone_id] = addresses

    def told_of(self, zone_id: int, addresses: Sequence[str]) -> None:
        """Remember a zone's addresses as another zone has reported them, unless they are empty.

        Two zones that have both moved can find each other only in this way.
        """
        if addresses:
            self._told[zone_id] = roles.joined_addresses(addresses).split()

    def addresses_of(self, zone: MemberZone) -> tuple[str, ...]:
        """Return the addresses that a zone last reported for itself, or else the stored ones."""
        stored = MEMBERS.get(self.services.database.reader, zone.zone_id) or zone
        return tuple(self._heard.get(zone.zone_id) or stored.addresses.split())

    def _located(self, zone: MemberZone) -> MemberZone:
        """Return a copy of ``zone`` with its current certificate and all its known addresses.

        The copy of the master in an epoch may be outdated.
        """
        own = self.services.membership
        stored = MEMBERS.get(self.services.database.reader, zone.zone_id)
        zone = own.followed(zone)
        stored = stored and own.followed(stored)
        known = stored if stored and stored.certificate == zone.certificate else zone
        later = (*self._heard.get(zone.zone_id, ()), *self._told.get(zone.zone_id, ()))
        addresses = dict.fromkeys((*known.addresses.split(), *later))
        return known._replace(addresses=" ".join(addresses))

    def others(self) -> list[MemberZone]:
        """Return the federation's members, without this zone."""
        members = membership.members(self.services.database.reader)
        return [zone for zone in members if zone.zone_id != self.services.zone_id]

    async def observe(self, heard: Epoch, expelled: Sequence[str] = ()) -> None:
        """Adopt the epoch and the list of expelled zones that another zone has reported.

        The epoch ``heard`` is adopted if it outranks ours, or if our master was expelled. That can
        make this zone a slave or the master. A master that is still recovering from a restore
        changes nothing. Raises ``Failure`` for an unacceptable epoch, such as one of another
        federation.
        """
        own = self.services.membership
        if own.recovery:  # It asks all zones first, so that no expelled zone's epoch wins.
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
