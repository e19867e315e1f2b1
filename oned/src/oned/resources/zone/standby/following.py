"""Turns entries of the primary's log into a change of the standby.

The change also stores the position, and is valid only for the position that it read. So each entry
is applied exactly once, whichever of the standby's leaders proposes it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace as with_fields
from typing import NamedTuple

from msgspec.structs import replace

from oned.constants import LEVEL
from oned.fitness.clocks import is_future
from oned.model import activation, standby
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.federation import membership
from oned.model.pools import markup
from oned.model.standby import Standby
from oned.model.tables import attributes, counters, kept_leader, levels, recognition, rows
from oned.model.tables.entry import Statement, Value
from oned.model.tables.row_changes import subject
from oned.model.zones import Zone
from oned.resources.zone.restores import copies

_OWN_ATTRIBUTES = (
    activation.COPY,
    standby.NAME,
    recognition.ATTRIBUTE,
    levels.HELD.name,
    kept_leader.NAME,
)


class Archived(NamedTuple):
    """An entry of the primary's log. See ``Standby`` for the fields."""

    at: int
    term: int
    crc: int
    time_us: int
    statements: tuple[Statement, ...]


def advanced(after: Standby, entries: Sequence[Archived]) -> Standby:
    """Return the position after these entries."""
    last, time_us = entries[-1], after.time_us
    for stamp in (each.time_us for each in entries if each.time_us):
        # A time that is far beyond a later entry's came from a wrong clock.
        time_us = stamp if is_future(time_us / 1e6, stamp / 1e6) else max(time_us, stamp)
    return replace(after, index=last.at, term=last.term, crc=last.crc, time_us=time_us)


def apply_archived(call: Call, after: Standby, entries: Sequence[Archived]) -> None:
    """Apply the entries that follow the position ``after``.

    Raises:
        Failure: the zone is no longer at that position, or cannot apply one of the entries.
    """
    if standby.read(call.reader) != after:
        raise action_error(f"the standby is no longer at entry {after.index} of its primary")
    call.replicates = True
    draft = Draft(call)
    draft.put(attributes.ROWS, advanced(after, entries).row())
    adapted = (_adapt(draft, statement) for each in entries for statement in each.statements)
    draft.commit(*filter(None, adapted))


def _adapt(draft: Draft, statement: Statement) -> Statement | None:
    """Keep the standby's own servers, role and administrator. None drops the statement."""
    row = subject(statement.sql)
    assert row is not None, "the reader of the archive has checked it"
    call, table, key = draft.call, row.table, statement.parameters[row.parameter]
    if table == "db_versioning" or (table, key) == ("pool_control", counters.ZONE_SERVER):
        return None
    if table == attributes.TABLE and (key in _OWN_ATTRIBUTES or copies.is_unasked_row(str(key))):
        return None
    if (table, key) == (attributes.TABLE, membership.NAME):
        raise action_error("the primary has entered a federation, and such a zone has no standby")
    values = statement.parameters
    if (table, key) == (attributes.TABLE, LEVEL) and len(values) > 1:
        _follow_level(call, int(values[1] or 0))
    elif (table, key) == (Zone.KIND.table, call.zone_id):
        values = tuple(_own_zone(draft, it) if _is_body(it, "ZONE") else it for it in values)
    elif (table, key) == (User.KIND.table, ONEADMIN):
        values = tuple(_own_admin(call, it) if _is_body(it, "USER") else it for it in values)
    return rows.foreign(table, statement.sql)(*values)


def _is_body(value: Value, root: str) -> bool:
    return isinstance(value, str) and markup.has_root(value, root)


def _own_zone(draft: Draft, body: Value) -> Value:
    call, zone = draft.call, Zone.parse(str(body))
    copy = activation.inactive_copy(call.reader)
    assert copy is not None
    draft.put(attributes.ROWS, replace(copy, endpoints=copies.endpoints_of(zone)).row())
    own = call.view(Zone, zone.oid)
    zone.servers, zone.state = own.servers, own.state
    zone.template.set("ENDPOINT", own.template.get("ENDPOINT"))
    return zone.row()[2]


def _own_admin(call: Call, body: Value) -> Value:
    """The standby's servers and its operator log in with the password of their own one_auth."""
    user, own = User.parse(str(body)), call.view(User, ONEADMIN)
    user.password, user.driver, user.enabled = own.password, own.driver, own.enabled
    return user.row()[2]


def _follow_level(call: Call, level: int) -> None:
    if lagging := call.servers.lagging(level):
        raise action_error(
            f"the primary has reached zone level {level}: start or upgrade {', '.join(lagging)}"
        )
    if (configuration := call.servers.configuration()).members:
        call.configuration = with_fields(configuration, level=level)
