"""Lets a zone that was a slave of OpenNebula join its imported master, with its ID and objects.

Its shared rows are an old copy of the master's, and both zones may have changed them since the
import. The master's rows win. The first snapshot reports each row that it replaces.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import TypeAlias

from oned.errors import TemplateError
from oned.model.access import rules
from oned.model.access.acl import Rule
from oned.model.accounts.disclosure import TOKEN_PASSWORD
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.federation.messages import FormerSlave
from oned.model.tables import attributes, counters
from oned.model.tables.entry import Reader, Row
from oned.model.zones import Zone
from oned.resources.accounts.vdcs.grants import GROUPS
from oned.resources.federation import shared
from oned.resources.federation.shared import Part
from oned.resources.federation.status import LOST_WRITES, LostWrite
from oned.template import Template

MARK = attributes.Attribute("ONED_IMPORTED_SLAVE", "YES")
"""The import stores this row, and the end of the first snapshot deletes it."""

TEMPLATE_BYTES_MAX = 8192
"""Of the zone's own attributes, which are a part of its application."""

_FIRST_USERS = (0, 1)

_Wanted: TypeAlias = Mapping[tuple[Part, Row], Row | None]


def is_former_slave(reader: Reader) -> bool:
    return attributes.read(reader, MARK.name) is not None


def _origin(reader: Reader) -> tuple[str, ...]:
    """Hash the random values that OpenNebula gave its first users. All its zones have the same."""
    users = (user for oid in _FIRST_USERS if (user := User.load(reader, oid)))
    values = (user.template.get(TOKEN_PASSWORD) for user in users)
    return tuple(hashlib.sha256(f"origin {it}".encode()).hexdigest() for it in values if it)


def claim(call: Call) -> FormerSlave | None:
    """Return what this zone tells the master about its past; None if it was no slave."""
    if not is_former_slave(call.reader):
        return None
    text = call.view(Zone, call.zone_id).template.to_text()
    if len(text.encode()) > TEMPLATE_BYTES_MAX:
        raise action_error(
            f"A zone can join with {TEMPLATE_BYTES_MAX} bytes of attributes. Remove some with"
            f" 'onezone update {call.zone_id}', and add them again afterwards"
        )
    return FormerSlave(zone_id=call.zone_id, origin=_origin(call.reader), template=text)


def welcome(draft: Draft, former: FormerSlave, invited: str) -> Zone:
    """On the master: check a claim, and return the zone's row with the attributes that it has now.

    ``invited`` is the name for which the token was made.
    """
    call = draft.call
    if not set(former.origin) & set(_origin(call.reader)):
        raise action_error(
            f"Zone {former.zone_id} was a slave of another OpenNebula federation: neither oneadmin"
            " nor serveradmin has the same TOKEN_PASSWORD here. Use a token of the zone that was"
            " imported from its master"
        )
    known = call.peek(Zone, former.zone_id) if former.zone_id <= counters.OID_MAX else None
    if known is None or known.oid == call.zone_id:
        raise action_error(f"The master has no other zone with the ID {former.zone_id}")
    if known.name != invited:
        raise action_error(
            f"The token is for the name {invited}, but zone {known.oid} is called {known.name}."
            f" In the master, run 'onezone federation invite {known.name}'"
        )
    try:
        given = Template.parse(former.template)
    except TemplateError as error:
        raise action_error(f"The zone's attributes cannot be read: {error}") from None
    zone = draft.edit(Zone, known.oid)
    zone.template.merge(given)
    zone.normalize_template()
    return zone


def review(draft: Draft, wanted: _Wanted, *, is_last: bool) -> None:
    """Report the rows that a batch of the first snapshot replaces."""
    call = draft.call
    if not is_former_slave(call.reader):
        return
    for (part, key), row in wanted.items():
        before = shared.without_local(part, part.table.read(call.reader, key))
        if before and before != row and (name := _named(part, before)):
            text = f"{name}: {'the master has another version' if row else 'not in the master'}"
            place = f"{part.table.name} {key}"
            draft.put(LOST_WRITES, LostWrite(place, 0, 0, call.now, -1, "import", text))
    if is_last:
        draft.delete(attributes.ROWS, MARK.name)


def _named(part: Part, row: Row) -> str:
    """Describe a row for the report; empty if it only follows from other rows."""
    if part.model:
        return f"{part.model.KIND.word} {row[0]} ({row[1]})"
    if part.table is rules.ROWS:
        return f"ACL rule {row[0]} ({Rule(*(int(each or 0) for each in row[1:]))})"
    return f"group {row[2]} in VDC {row[1]}" if part.only == GROUPS else ""
