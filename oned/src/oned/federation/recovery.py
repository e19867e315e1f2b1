"""Brings a federation's master up to date from its slaves, after it was restored.

A survey asks each zone for its epoch, which names the master, and for the version of its shared
rows. ``Findings`` has the result. The master then copies the differing rows from the source, the
slave with the newest ones.
"""

import asyncio
from dataclasses import replace

import structlog

from oned.base.errors import OnedError
from oned.federation.peers import PROBE_SECONDS, Peers
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.model.calls.failures import Failure, internal_error
from oned.model.federation import log
from oned.model.federation.log import Scan
from oned.model.federation.membership import MemberZone
from oned.model.federation.messages import Failed, LinkError, OtherEpoch, Reply, Survey, Surveyed
from oned.model.tables.entry import Row
from oned.resources.federation import findings, promotion, recovery
from oned.resources.federation.copying import Rows
from oned.resources.federation.findings import RESUME, Findings

PAUSE_SECONDS = 1.0
"""The pause between two surveys while the recovery is blocked."""

CHARACTERS_MAX = 256 * 2**20
"""The size limit for the rows in which a slave differs. They are kept in memory."""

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
        self._compared_admin: Row | None = None
        self._services.observed.recovery = lambda: self.findings

    def reset(self) -> None:
        """Forget the last survey's findings, and the reason for waiting."""
        self.findings = None
        self.waiting = ""

    async def run(self) -> None:
        """Run recovery steps until the zone has begun a new epoch, or has become a slave.

        While the recovery is blocked, ``waiting`` has the reason.
        """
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
        """Survey the zones, and advance the recovery. Return why it is blocked, or "".

        Depending on the survey, this zone becomes the slave of another master, copies newer rows
        from the source, or ends the recovery.
        """
        own = self._services.membership
        survey = await self._survey()
        if own.recovery is None or self._services.membership != own:
            return ""
        if survey.epoch.master.zone_id == own.zone_id:
            survey = await self._with_rows(survey)
        self.findings = survey
        if obstacles := survey.obstacles(own.recovery):
            command = f"{RESUME} --roll-back" if own.recovery.is_held else RESUME
            return f"{'; '.join(obstacles)}. To see the differences and go on, run '{command}'"
        if survey.epoch.master.zone_id != own.zone_id:
            await self._changes.decide(promotion.observe, survey.epoch)
        elif survey.rows or survey.newest != survey.own:
            await self._take(survey)
        else:
            await self._changes.decide(recovery.finish, survey)
        return ""

    async def _survey(self) -> Findings:
        """Query all other zones concurrently, store their expulsions, and return the findings.

        Expulsions are stored first, so that nothing is taken from an expelled zone.
        """
        zones = self._peers.others()
        own = self._services.membership
        results = await asyncio.gather(*[self._ask(zone, None) for zone in zones])
        replies = {zone.zone_id: reply for zone, reply in zip(zones, results, strict=True)}
        answered = {
            zone: reply
            for zone, reply in replies.items()
            if isinstance(reply, Surveyed | OtherEpoch)
        }
        epoch = findings.newest_epoch(own, [reply.epoch for reply in answered.values()])
        is_deposed = epoch.master.zone_id != own.zone_id
        survey = Findings(
            epoch=epoch,
            own=log.version(self._services.database.reader),
            answers={
                zone: reply for zone, reply in answered.items() if isinstance(reply, Surveyed)
            },
            silent={
                zone: _reason(reply)
                for zone, reply in replies.items()
                if not (isinstance(reply, Surveyed) or (is_deposed and zone in answered))
            },
        )
        expelled = [digest for reply in answered.values() for digest in reply.expelled]
        await self._changes.decide(recovery.merge_expulsions, survey, expelled)
        if not is_deposed:
            return survey
        # Two zones that agree on another master are believed, like two that have the same rows.
        is_confirmed = sum(reply.epoch == epoch for reply in answered.values()) > 1
        return replace(survey, answers={}, silent={} if is_confirmed else survey.silent)

    async def _ask(self, zone: MemberZone, scan: Scan | None) -> Reply | LinkError:
        """Send a zone a survey request, and return its reply or the ``LinkError``.

        With ``scan``, it also asks for the zone's rows from that position on.
        """
        own = self._services.membership
        assert own.epoch is not None
        try:
            request = Survey(epoch=own.epoch, scan=scan, expelled=own.expelled)
            return await self._peers.call(zone, request, PROBE_SECONDS)
        except LinkError as error:
            return error

    async def _with_rows(self, found: Findings) -> Findings:
        """Return ``found`` completed with the rows in which the source differs from this zone.

        They are fetched into the field ``rows``. The field ``alone`` identifies those that grant
        rights and that no second slave confirms. The last survey's rows are reused unless a zone's
        answer has changed, or oneadmin was reset here. Without a source, nothing is fetched.
        """
        admin = User.KIND.rows.read(self._services.database.reader, (ONEADMIN,))
        if admin != self._compared_admin:
            self._compared_admin = admin
            self.findings = None
        if (last := self.findings) and (last.own, last.answers) == (found.own, found.answers):
            return replace(found, rows=last.rows, alone=last.alone)
        if found.source is None:
            return found
        rows = await self._rows_of(found.source, found)
        alone = set()
        for batch in recovery.in_entries(rows):
            alone |= self._changes.read(recovery.granting, batch)
            await asyncio.sleep(0)
        for witness in found.current:
            if alone and witness != found.source:
                witness_rows = await self._rows_of(witness, found)
                alone = {place for place in alone if witness_rows.get(place) != rows[place]}
        return replace(found, rows=rows, alone=frozenset(alone))

    async def _rows_of(self, zone_id: int, found: Findings) -> Rows:
        """Fetch a slave's shared rows, and return those that differ from this zone's.

        Raises ``Failure`` if it does not answer, has changed since the survey, or differs too much.
        """
        zone = next(member for member in self._peers.others() if member.zone_id == zone_id)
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
        """Delete conflicting log records, store the source's rows, and clear ``findings``."""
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
    """Return the text that explains why a zone did not answer a survey with its rows."""
    if isinstance(reply, LinkError):
        return str(reply)
    return reply.text if isinstance(reply, Failed) else "it follows another master"
