"""Does what the manual tells an administrator to do when a zone waits, or is out."""

import asyncio
import re
import xml.etree.ElementTree as ET
from collections.abc import Collection
from typing import Any

from oned.model import standby
from oned.model.federation import log
from oned.resources.federation.methods import TOKEN_SECONDS_MAX
from proof.chaos.clients import Answer, Calls
from proof.linearizability import Outcome
from proof.sim.federation import judge
from proof.sim.federation.judge import Judge
from proof.sim.federation.world import ZONES, Sites, ZoneWorld
from proof.sim.trial import RETRY_SECONDS
from proof.sim.world import SESSION

PAUSE_SECONDS = 1.5
"""The longest time between two looks at a zone."""

_PASSWORD = SESSION.partition(":")[2]


class Administrator:
    """Finds out from the tables where to look, and acts only through the API.

    Attributes:
        readmits: zones that have left or were expelled may come back.
        has_waited: so long that zones which do not know each other count as stranded.
    """

    def __init__(self, sites: Sites, caller: Calls, rules: Judge) -> None:
        self._sites, self._caller, self._rules = sites, caller, rules
        self._chance = sites.worlds[0].chance("administrator")
        self.readmits, self.has_waited = self._chance.random() < 0.7, False
        self._tokens: dict[ZoneWorld, tuple[ZoneWorld, str]] = {}

    async def call(self, zone: ZoneWorld, method: str, *arguments: object) -> Answer:
        server = self._chance.choice(list(zone.machines.values()))
        if zone.is_gone:  # Its servers' names may belong to a restored zone by now.
            return Answer(Outcome.FAILED, None, "the zone is gone")
        answer = await self._caller.call(server.endpoint, f"one.{method}", *arguments)
        if method != "federation.status":
            zone.note(f"administrator in {zone}: {method} {answer.outcome.name} {answer.text}")
        return answer

    async def join_first(self, zone: ZoneWorld, after: float) -> None:
        await asyncio.sleep(after)
        first = self._sites.zones[0]
        token = await self.insist(first, "federation.invite", zone.prefix, TOKEN_SECONDS_MAX)
        await self.insist(zone, "federation.join", token, _PASSWORD)

    async def insist(self, zone: ZoneWorld, method: str, *arguments: object) -> Any:
        """Repeat a call until it succeeds, or the zone is gone."""
        while not zone.is_gone:
            if (answer := await self.call(zone, method, *arguments)).outcome is Outcome.OK:
                return answer.value
            await asyncio.sleep(RETRY_SECONDS)
        return None

    async def promote(self, zone: ZoneWorld, force: bool) -> None:
        places = range(ZONES) if force and zone.membership.is_slave else ()
        await self._call_at_a_loss(places, zone, "federation.promote", force)

    async def _call_at_a_loss(
        self, places: Collection[int], zone: ZoneWorld, method: str, *arguments: object
    ) -> Answer:
        """Let a zone begin a branch without the later records of the zones in these places."""
        accepted = self._rules.history.ways[zone].may_rewind
        accepted += places
        self._rules.may_lose |= bool(places)
        answer = await self.call(zone, method, *arguments)
        for place in places if answer.outcome is Outcome.FAILED else ():
            accepted.remove(place)
        return answer

    async def look_after(self, place: int) -> None:
        while True:
            await asyncio.sleep(PAUSE_SECONDS * self._chance.random())
            zone, members = self._sites.zones[place], self._rules.members()
            if zone.membership.credentials is None:
                continue
            masters = [it for it in members if not it.membership.is_slave]
            master = max(masters, key=judge.rank, default=None)
            if master and self._is_out(zone, master, members):
                await self._rejoin(zone, master)
            elif zone in members and not master and self._has_lost_its_master(zone, members):
                await self.promote(zone, force=True)
            elif zone.membership.recovery or log.replica(zone.tables).scan:
                await self._answer(zone)

    def _is_out(self, zone: ZoneWorld, master: ZoneWorld, members: list[ZoneWorld]) -> bool:
        if zone not in members:
            return self.readmits
        if zone is master or not self.has_waited or master.membership.recovery:
            return False
        return self._rules.is_stranded(zone, master)

    def _has_lost_its_master(self, zone: ZoneWorld, members: list[ZoneWorld]) -> bool:
        """Whether no zone that remains is named by the newest epoch, or can hear of it."""
        epoch = max(members, key=judge.rank).membership.epoch
        assert epoch is not None
        named = [it for it in members if it.membership.zone_id == epoch.master.zone_id]
        if not named:
            return True
        return self.has_waited and zone not in named and self._rules.is_stranded(zone, named[0])

    async def _answer(self, zone: ZoneWorld) -> None:
        status = await self.call(zone, "federation.status")
        if status.outcome is not Outcome.OK:
            return
        found = ET.fromstring(status.value)
        zone.note(f"zone {zone} says: {found.findtext('WAITING') or found.findtext('ERROR')}")
        if documents := re.findall(r"document (\d+) of (?:user|group)", status.value):
            for oid in dict.fromkeys(documents):
                await self._chown(zone, int(oid))
        elif found.findtext("WAITING") and self._chance.random() < 0.6:
            await self._resume(zone)
        elif self.has_waited and standby.read(zone.tables):  # It was one in its backup.
            await self.call(zone, "zone.promote", zone.zone_id, "force")
        elif self.has_waited and standby.has_handover(
            zone.tables
        ):  # Its backup was taken after one.
            await self.call(zone, "zone.activate", zone.zone_id, False, "")

    async def _chown(self, zone: ZoneWorld, oid: int) -> None:
        names = zone.tables.rows("SELECT name FROM document_pool WHERE oid = ?", (oid,))
        self._rules.owners.given_away.update(str(name) for (name,) in names)
        if (await self.call(zone, "document.chown", oid, 0, 0)).outcome is Outcome.OK:
            self._rules.note(zone, judge.CHOWNED)

    async def _resume(self, zone: ZoneWorld) -> None:
        rolls_back = self._chance.random() < (
            0.8 if zone.origin and zone.origin.rolls_back else 0.1
        )
        shown = await self.call(zone, "federation.differences")
        if shown.outcome is not Outcome.OK:
            return
        found = ET.fromstring(shown.value)
        missing = {int(it.text or 0) for it in found.iterfind("MISSING/ZONE_ID")}
        silent = [it.place for it in self._sites.zones if it.zone_id in missing]
        places = range(ZONES) if rolls_back else silent
        zone.note(f"administrator in {zone}: {rolls_back=} {silent=}")
        self._rules.certificates.unheard[zone].update(silent)
        mark = found.findtext("MARK")
        answer = await self._call_at_a_loss(places, zone, "federation.resume", rolls_back, mark)
        if answer.outcome is Outcome.OK:
            self._rules.note(zone, judge.ROLLED_BACK if rolls_back else judge.RESUMED)

    async def _rejoin(self, zone: ZoneWorld, master: ZoneWorld) -> None:
        """A token is kept while the outcome of a join with it is unknown."""
        if self._tokens.get(zone, (None,))[0] is not master:
            names = master.tables.rows("SELECT name FROM zone_pool WHERE oid = ?", (zone.zone_id,))
            name = names[0][0] if names else "abc"[zone.place]
            invited = await self.call(master, "federation.invite", name, TOKEN_SECONDS_MAX)
            if "expel" in invited.text:
                await self.call(master, "federation.expel", zone.zone_id)
            if invited.outcome is not Outcome.OK:
                return
            self._tokens[zone] = master, invited.value
        keeps = self._chance.random() < 0.5
        token = self._tokens[zone][1]
        answer = await self.call(zone, "federation.join", token, _PASSWORD, keeps, not keeps)
        if answer.outcome is not Outcome.UNKNOWN:
            del self._tokens[zone]
        if answer.outcome is Outcome.OK:
            self._rules.note(zone, judge.REJOINED)
