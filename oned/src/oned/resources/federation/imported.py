"""Reports what a zone that was a slave of OpenNebula loses as it joins its imported master.

Its shared rows are an old copy of the master's, and both zones may have changed them since the
import. The master's rows win. The first snapshot reports each row that it replaces.
"""

from collections.abc import Mapping

from oned.model.access import rules
from oned.model.access.acl import Rule
from oned.model.calls.draft import Draft
from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Row
from oned.resources.accounts.vdcs.grants import GROUPS
from oned.resources.federation import shared
from oned.resources.federation.shared import Part
from oned.resources.federation.status import LOST_WRITES, LostWrite

MARK = attributes.Attribute("ONED_IMPORTED_SLAVE", "YES")
"""The import stores this row, and the end of the first snapshot deletes it."""

type _Wanted = Mapping[tuple[Part, Row], Row | None]


def is_former_slave(reader: Reader) -> bool:
    """Return True if the zone is an imported OpenNebula slave that has yet to finish a snapshot."""
    return attributes.read(reader, MARK.name) is not None


def review(draft: Draft, wanted: _Wanted, *, is_last: bool) -> None:
    """Add an entry to the report of lost writes for each object or rule that a snapshot replaces.

    ``wanted`` has the new rows of one batch, with None for a deletion. The last batch (``is_last``)
    also deletes the row that marks the zone as an imported slave. The changes go into ``draft``.
    Nothing happens in a zone without that mark.
    """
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
    """Describe the row of an object, an ACL rule or a VDC's group. Return "" for any other row."""
    if part.model:
        return f"{part.model.KIND.word} {row[0]} ({row[1]})"
    if part.table is rules.ROWS:
        return f"ACL rule {row[0]} ({Rule(*(int(each or 0) for each in row[1:]))})"
    return f"group {row[2]} in VDC {row[1]}" if part.only == GROUPS else ""
