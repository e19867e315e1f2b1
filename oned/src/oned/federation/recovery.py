"""Brings a restored master up to date: it surveys its slaves, and takes the newest rows."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import structlog

from oned.errors import OnedError
from oned.federation.peers import PROBE_SECONDS, Peers
from oned.model.calls.failures import Failure, internal_error
from oned.model.federation import log
from oned.model.federation.log import Scan
from oned.model.federation.membership import MemberZone
from oned.model.federation.messages import Failed, LinkError, OtherEpoch, Reply, Survey, Surveyed
from oned.resources.federation import findings, promotion, recovery
from oned.resources.federation.copying import Rows
from oned.resources.federation.findings import RESUME, Findings

PAUSE_SECONDS = 1.0
"""Between two surveys, while the master waits."""

CHARACTERS_MAX = 256 * 2**20
"""Of the rows in which a slave differs. They are kept in memory."""

_log = structlog.get_logger()


class Surveyor:
    """Runs on the leader of a recovering master.

    Attributes:
        findings: of the last survey; None until there is one.
        waiting: why the master cannot go on; empty if it can, or does not know yet.
    """

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self._changes = peers.changes
        self._services = peers.services
        self.findings: Findings | None = None
        self.waiting = ""
        self._services.observed.recovery = lambda: self.findings

    def reset(self) -> None:
        self.findings = None
        self.waiting = ""

    async def run(self) -> None:
        """Survey until the zone has begun an epoch, or has become a slave."""
        while self._services.membership.recovery is not None:
            try:
                reason = await self._round()
            except (OnedError, Failure) as error:
                reason = str(error) or type(error).__name__
            if reason and reason != self.waiting:
                _log.warning("the restored master waits", reason=reason)
            self.waiting = reason
            self._peers.wake()
            await asyncio.sleep(PAUSE_SECONDS if reason else 0)

    async def _round(self) -> str:
        """Take one step, or return why that has to wait."""
        own = self._services.membership
        found = await self._survey()
        if own.recovery is None or self._services.membership != own:
            return ""
        if found.epoch.master.zone_id == own.zone_id:
            found = await self._with_rows(found)
        self.findings = found
        if obstacles := found.obstacles(own.recovery):
            command = f"{RESUME} --roll-back" if own.recovery.is_held else RESUME
            return f"{'; '.join(obstacles)}. To see the differences and go on, run '{command}'"
        if found.epoch.master.zone_id != own.zone_id:
            await self._changes.decide(promotion.observe, found.epoch)
        elif found.rows or found.newest != found.own:
            await self._take(found)
        else:
            await self._changes.decide(recovery.finish, found)
        return ""

    async def _survey(self) -> Findings:
        """Ask all zones at once, and merge their expulsions before anything else is believed."""
        zones = self._peers.others()
        own = self._services.membership
        asked = await asyncio.gather(*[self._ask(zone, None) for zone in zones])
        replies = {zone.zone_id: reply for zone, reply in zip(zones, asked, strict=True)}
        told = {zone: it for zone, it in replies.items() if isinstance(it, Surveyed | OtherEpoch)}
        epoch = findings.newest_epoch(own, [each.epoch for each in told.values()])
        is_deposed = epoch.master.zone_id != own.zone_id
        found = Findings(
            epoch=epoch,
            own=log.version(self._services.database.reader),
            answers={zone: it for zone, it in told.items() if isinstance(it, Surveyed)},
            silent={
                zone: _reason(reply)
                for zone, reply in replies.items()
                if not (isinstance(reply, Surveyed) or (is_deposed and zone in told))
            },
        )
        expelled = [digest for each in told.values() for digest in each.expelled]
        await self._changes.decide(recovery.merge_expulsions, found, expelled)
        if not is_deposed:
            return found
        # Two zones that agree on another master are believed, like two that have the same rows.
        is_confirmed = sum(each.epoch == epoch for each in told.values()) > 1
        return replace(found, answers={}, silent={} if is_confirmed else found.silent)

    async def _ask(self, zone: MemberZone, scan: Scan | None) -> Reply | LinkError:
        own = self._services.membership
        assert own.epoch is not None
        try:
            request = Survey(epoch=own.epoch, scan=scan, expelled=own.expelled)
            return await self._peers.call(zone, request, PROBE_SECONDS)
        except LinkError as error:
            return error

    async def _with_rows(self, found: Findings) -> Findings:
        """Add the differences, and have other slaves confirm them. Unchanged rows are read once."""
        if (last := self.findings) and (last.own, last.answers) == (found.own, found.answers):
            return replace(found, rows=last.rows, alone=last.alone)
        if found.source is None:
            return found
        rows = await self._rows_of(found.source, found)
        alone = set()
        for some in recovery.in_entries(rows):
            alone |= self._changes.read(recovery.granting, some)
            await asyncio.sleep(0)
        for witness in found.current:
            if alone and witness != found.source:
                theirs = await self._rows_of(witness, found)
                alone = {place for place in alone if theirs.get(place) != rows[place]}
        return replace(found, rows=rows, alone=frozenset(alone))

    async def _rows_of(self, zone_id: int, found: Findings) -> Rows:
        """Return the rows in which a slave differs from this zone."""
        zone = next(each for each in self._peers.others() if each.zone_id == zone_id)
        rows: Rows = {}
        scan: Scan | None = Scan()
        size = 0
        while scan is not None:
            reply = await self._ask(zone, scan)
            if not isinstance(reply, Surveyed):
                raise internal_error(f"zone {zone_id} did not send its rows ({_reason(reply)})")
            if reply.version != found.answers[zone_id].version:
                raise internal_error(f"zone {zone_id} still gets changes from another master")
            page, scan = self._changes.read(recovery.compare, scan, reply)
            rows |= page
            if (size := size + len(str(list(page.values())))) > CHARACTERS_MAX:
                raise internal_error(
                    f"zone {zone_id} differs in more than {CHARACTERS_MAX >> 20} MiB. Run"
                    " 'onezone federation promote --force' there"
                )
        return rows

    async def _take(self, found: Findings) -> None:
        _log.info("taking newer shared rows", zone_id=found.source, rows=len(found.rows))
        changes = self._changes
        version = found.newest
        while changes.read(recovery.surplus_records, version):
            await changes.decide(recovery.take, {}, version, is_last=False)
        *first, last = recovery.in_entries(found.rows)
        for rows in first:
            await changes.decide(recovery.take, rows, version, is_last=False, source=found.source)
        await changes.decide(recovery.take, last, version, is_last=True, source=found.source)
        self.findings = None


def _reason(reply: Reply | LinkError) -> str:
    if isinstance(reply, LinkError):
        return str(reply)
    return reply.text if isinstance(reply, Failed) else "it follows another master"
