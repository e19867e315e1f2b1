"""Replays the Raft entries of a primary zone in its standby, a read-only copy of that zone.

The standby's position (``Standby``) names the last entry that it has applied. The standby keeps its
own servers, ENDPOINT and password of the user oneadmin. The primary's ENDPOINT and oneadmin are
saved in the position instead, for a promotion.

Each change also stores the position, and is valid only for the position that it read. So each entry
is applied exactly once, whichever of the standby's leaders proposes it.
"""

from collections.abc import Sequence
from dataclasses import replace as with_fields
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from oned.base.constants import LEVEL
from oned.fitness.clocks import is_future
from oned.model import activation, standby, takeover
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import passwords
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.federation import membership
from oned.model.federation.membership import Membership
from oned.model.pools import markup
from oned.model.standby import Standby
from oned.model.tables import (
    attributes,
    backup_report,
    counters,
    kept_leader,
    levels,
    recognition,
    rows,
)
from oned.model.tables.entry import Reader, Statement, Value
from oned.model.tables.row_changes import subject
from oned.model.zones import Zone
from oned.resources.accounts import password_hashes
from oned.resources.zone.restores import copies

_OWN_ATTRIBUTES = (
    activation.COPY,
    standby.NAME,
    standby.ENDPOINT,
    recognition.ATTRIBUTE,
    levels.HELD.name,
    kept_leader.NAME,
    backup_report.NAME,
    takeover.NAME,
)


class Archived(NamedTuple):
    """An entry of the primary's log. See ``Standby`` for the fields."""

    at: int
    term: int
    crc: int
    time_us: int
    statements: tuple[Statement, ...]


def begun(primary: Reader, position: Standby) -> Standby:
    """Return a copy of a new standby's ``position`` with two values from the database ``primary``.

    These are the XML of the user oneadmin, and the zone's ENDPOINT.
    """
    admin = User.load(primary, ONEADMIN)
    zone = Zone.load(primary, membership.zone_id(primary))
    assert admin is not None
    assert zone is not None
    return replace(position, admin=str(admin.row()[2]), endpoint=zone.template.get("ENDPOINT"))


def advanced(after: Standby, entries: Sequence[Archived]) -> Standby:
    """Return a copy of the position ``after``, moved to the last of ``entries``."""
    last = entries[-1]
    time_us = after.time_us
    for stamp in (each.time_us for each in entries if each.time_us):
        # A time that is far beyond a later entry's came from a wrong clock.
        time_us = stamp if is_future(time_us / 1e6, stamp / 1e6) else max(time_us, stamp)
    return replace(after, index=last.at, term=last.term, crc=last.crc, time_us=time_us)


def apply_archived(
    call: Call, after: Standby, entries: Sequence[Archived], history: str = ""
) -> None:
    """Apply the entries that follow the position ``after``, and store the new position.

    If the entries lead to another history of the primary, ``history`` names it.

    Raises:
        Failure: the zone is no longer at that position, or cannot apply one of the entries.
    """
    position = standby.read(call.reader)
    if position is None or position.place != after.place:
        raise action_error(f"the standby is no longer at entry {after.index} of its primary")
    call.replicates = True
    position = replace(position, history=history or position.history)
    replay = _Replay(Draft(call), advanced(position, entries))
    statements = [statement for entry in entries for statement in replay.adapted(entry.statements)]
    replay.draft.put(attributes.ROWS, replay.position.row())
    replay.draft.commit(*statements)


class _Replay:
    """Rewrites the primary's statements so that the standby keeps its servers, role and
    password.
    """

    def __init__(self, draft: Draft, position: Standby) -> None:
        self.draft = draft
        self.position = position
        self._call = draft.call
        self._zone_id = draft.call.zone_id

    def adapted(self, statements: Sequence[Statement]) -> list[Statement]:
        """Return one entry's statements, filtered and rewritten so that the standby keeps its own
        values.

        The values that the primary wrote instead are saved in ``self.position`` and ``self.draft``.
        If the entry raises the version of the storage format, the standby's Raft configuration gets
        it too, or ``Failure`` is raised if a server lacks support.
        """
        for statement in statements:  # A join gives the zone's row another ID in the same entry.
            if _row_of(statement) == (attributes.TABLE, membership.NAME):
                body = next((it for it in statement.parameters if it != membership.NAME), "{}")
                self._zone_id = msgspec.json.decode(str(body), type=Membership).zone_id
        return list(filter(None, map(self._adapt, statements)))

    def _adapt(self, statement: Statement) -> Statement | None:
        """Return a statement of the primary as the standby must run it, or None to skip it.

        A statement is skipped if its row is local to each zone, such as the position. In the zone's
        row and oneadmin's, the standby's values are substituted, and the primary's are saved. A new
        version of the storage format goes into the Raft configuration, or raises ``Failure`` if a
        server lacks support.
        """
        table, key = row = _row_of(statement)
        if table == "db_versioning" or row == ("pool_control", counters.ZONE_SERVER):
            return None
        if table == attributes.TABLE and (
            key in _OWN_ATTRIBUTES or copies.is_unasked_row(str(key))
        ):
            return None
        values = statement.parameters
        if row == (attributes.TABLE, LEVEL) and len(values) > 1:
            _follow_level(self._call, int(values[1] or 0))
        elif row == (Zone.KIND.table, self._zone_id):
            values = tuple(
                self._own_zone(value) if _is_body(value, "ZONE") else value for value in values
            )
        elif row == (User.KIND.table, ONEADMIN):
            values = tuple(
                self._own_admin(value) if _is_body(value, "USER") else value for value in values
            )
        return rows.foreign(table, statement.sql)(*values)

    def _own_zone(self, body: Value) -> Value:
        """Return the primary's zone XML with the standby's servers, state and ENDPOINT.

        The primary's endpoints are saved in ``draft`` and ``position``.
        """
        call = self._call
        zone = Zone.parse(str(body))
        copy = activation.inactive_copy(call.reader)
        assert copy is not None
        self.draft.put(attributes.ROWS, replace(copy, endpoints=copies.endpoints_of(zone)).row())
        self.position = replace(self.position, endpoint=zone.template.get("ENDPOINT"))
        own = call.view(Zone, call.zone_id)
        zone.servers = own.servers
        zone.state = own.state
        zone.template.set("ENDPOINT", own.template.get("ENDPOINT"))
        return zone.row()[2]

    def _own_admin(self, body: Value) -> Value:
        """Return oneadmin's XML ``body`` with this standby's password, driver and enabled state.

        The unchanged ``body``, which comes from the primary, is saved in ``self.position``.

        The standby's servers and its operator log in with the password of their own one_auth. It
        gets a slow hash when the primary's does.
        """
        self.position = replace(self.position, admin=str(body))
        user = User.parse(str(body))
        own = self._call.view(User, ONEADMIN)
        if password_hashes.has_digest(own) and passwords.is_slow_hash(user.password):
            # With the same salt, equal passwords stay equal for ``succession.password_warning``.
            hash_input = passwords.HashInput.salted_like(own.password, user.password)
            (user.password,) = self._call.slow_hashes([hash_input])
        else:
            user.password = own.password
        user.driver = own.driver
        user.enabled = own.enabled
        return user.row()[2]


def _row_of(statement: Statement) -> tuple[str, Value]:
    """Return the table that a statement writes, and the beginning of the row's key."""
    row = subject(statement.sql)
    assert row is not None, "the reader of the archive has checked it"
    return row.table, statement.parameters[row.parameter]


def _is_body(value: Value, root: str) -> bool:
    """Return True if a statement's parameter is XML with the root element ``root``."""
    return isinstance(value, str) and markup.has_root(value, root)


def _follow_level(call: Call, level: int) -> None:
    """Put the primary's new zone level (its format version) into the call's Raft configuration.

    Raises:
        Failure: a server of the standby is not known to support that level.
    """
    if lagging := call.servers.lagging(level):
        raise action_error(
            f"the primary has reached zone level {level}: start or upgrade {', '.join(lagging)}"
        )
    if (configuration := call.servers.configuration()).members:
        call.configuration = with_fields(configuration, level=level)
