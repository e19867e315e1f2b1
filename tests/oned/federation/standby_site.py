"""A standby zone in the simulated world, fed with its primary's entries."""

import asyncio
import sqlite3
from contextlib import closing

from lxml import etree

from oned.config.archive import ArchiveSettings
from oned.controller import activator
from oned.model import standby
from oned.model.standby import Standby
from oned.model.tables import attributes
from oned.model.tables.entry import Change
from oned.resources.zone.restores import copies
from oned.resources.zone.standby import following
from oned.storage.bootstrap import forced_bootstrap_change
from tests.oned.api.conftest import member
from tests.oned.federation.world import ONEADMIN

ARCHIVE = ArchiveSettings("/archive")
ENDPOINT = "http://standby:2633/RPC2"


async def _ask(_target, query, _uid):
    if query["query"] == standby.ARCHIVE_QUERY:
        return {"outcome": "done", "details": {"error": "", "is_behind": False}}
    return await activator.survey(activator.no_shell, query)


class Site:
    """A standby with a password of its own. It is none of the world's zones until its promotion."""

    def __init__(self, world, primary, password="own"):
        self._password = password
        self.world, self.primary, self.archive = world, primary, []
        self.zone = zone = world.add()
        world.zones.remove(zone)
        zone.key_file.write_text(primary.key_file.read_text())
        zone.addresses, zone.session = ("standby:2638",), f"oneadmin:{password}"
        world.applied = lambda it, change: it is primary and self.archive.append(change)
        zone.fail_over(self._load)
        zone.changes.ask = primary.changes.ask = _ask

    def _load(self):
        database = self.zone.database
        with closing(sqlite3.connect(":memory:")) as source:
            source.deserialize(self.primary.backup())
            source.backup(database.connection)
        position = following.begun(database, Standby(history="h", index=0, term=1))
        own = {"oneadmin": ("oneadmin", self._password), "endpoint": ENDPOINT}
        database.apply(
            Change((*attributes.put(*position.row()), *copies.marked(database, inactive=True)))
            + forced_bootstrap_change(database, member(7), now=1, **own)
        )

    async def follow(self, batch=1000):
        while (after := standby.read(self.zone.database)).index < len(self.archive):
            entries = [
                following.Archived(at, 1, 0, 0, change.statements)
                for at, change in enumerate(self.archive[after.index :][:batch], after.index + 1)
            ]
            await self.zone.changes.decide(following.apply_archived, after, entries)

    async def notes(self, mode):
        answer = await self.zone("zone.promote", self.zone.services.zone_id, mode)
        return "\n".join(etree.fromstring(answer).itertext())

    async def promote(self, mode):
        self.primary.federation.following(self.primary.database.term)
        self.world.zones[self.world.zones.index(self.primary)] = self.zone
        notes = await self.notes(mode)
        if self.zone.services.membership.epoch:
            self.zone.session = ONEADMIN
        self.zone.federation.changed()
        await asyncio.sleep(20)
        return notes

    async def hand_over(self):
        await self.primary("zone.handover", self.primary.services.zone_id)
        await self.follow()

    async def own(self):
        """Its ID, ENDPOINT and server, which only its own password shows."""
        oid = self.zone.services.zone_id
        paths = "TEMPLATE/ENDPOINT", "SERVER_POOL/SERVER/ID"
        return oid, *[await self.zone.read(it, "zone.info", oid) for it in paths]
