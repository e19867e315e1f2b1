"""The first content of a restored zone or a standby, made by the decisions of ``onedb restore``."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, cast

from oned.model import standby
from oned.model.calls.draft import Draft
from oned.model.federation import membership
from oned.model.tables import attributes, counters
from oned.model.tables.entry import Change, Statement
from oned.model.zones import Zone
from oned.raft.types import Member
from oned.resources.zone.restores import copies, precautions
from oned.resources.zone.restores.future import Future
from oned.resources.zone.standby import following
from oned.server import restoring
from oned.storage.bootstrap import forced_bootstrap_change
from proof.sim.ledger import TABLES, Reference
from proof.sim.machine import CONFIG


@dataclass(frozen=True, slots=True)
class Origin:
    """What a zone is made from.

    Attributes:
        tables: of the backup.
        former: the database that the restore replaces; None if it is lost.
        rolls_back: the administrator wants the backup's accounts in all zones.
        follows: a standby's position in its primary's log; None in a restore.
    """

    tables: Reference
    former: Reference | None = None
    rolls_back: bool = False
    follows: standby.Standby | None = None

    def first_change(
        self, members: tuple[Member, ...], now: int, token: Callable[[int], str]
    ) -> Change:
        """Return all rows of the new zone, as if it had grown to these members again."""
        tables = self.tables
        for statement in (
            *self._precautions(now, token),
            *copies.marked(tables, inactive=self.follows is not None),
            *forced_bootstrap_change(tables, None, now=now, token=token).statements,
        ):
            tables.rows(statement.sql, statement.parameters)
        zone = Zone.load(tables, membership.zone_id(tables))
        assert zone is not None
        for it in members:
            named = {"NAME": it.name, "ENDPOINT": it.endpoint, "ENDPOINT_PEER": it.peer_endpoint}
            zone.add_server(it.server_id, named)
        content = [
            Statement(f"INSERT INTO {table} VALUES ({', '.join('?' * len(row))})", row)
            for table in TABLES
            for row in tables.rows(f"SELECT * FROM {table}")
        ]
        last_id = counters.raise_to(counters.ZONE_SERVER, len(members) - 1)
        return Change((*content, zone.update(), last_id))

    def _precautions(self, now: int, token: Callable[[int], str]) -> tuple[Statement, ...]:
        if self.follows:
            return attributes.put(*following.begun(self.tables, self.follows).row())
        future = Future.after(self.tables, self.tables.index)
        if self.former:
            future.add(self.former, self.former.index)
        call = restoring._call(cast("Any", self.tables), CONFIG)
        call.now, call._fresh = now, token(32)
        precautions.take(Draft(call), future, hold=self.rolls_back)
        return call.changes
