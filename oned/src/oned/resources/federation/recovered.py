"""Audit records for what a restored master takes from a slave.

The records of the calls that made these changes were lost with the master's database.
"""

from collections.abc import Iterator

import msgspec

from oned.model.access import rules
from oned.model.access.callers import SERVER
from oned.model.audit import comparing, describing, records
from oned.model.audit.records import NOBODY, Details, Record, Subject
from oned.model.calls.call import Call
from oned.model.tables import counters
from oned.model.tables.entry import Row, Statement
from oned.model.tables.table import Layout, Write
from oned.resources.federation import differences
from oned.resources.federation.copying import Rows
from oned.resources.federation.shared import Part

_TEXT_MAX = 4 * describing.TEXT_MAX


def audit_records(call: Call, rows: Rows, source: int | None) -> Iterator[Statement]:
    """Yield the INSERT of an audit record for each of ``rows``, except ID counters.

    ``rows`` are the changes taken from the slave with the ID ``source``. Nothing is yielded if
    auditing is off.
    """
    if not call.config.audit.enabled:
        return
    taken = {(part.table, key): row for (part, key), row in rows.items()}

    def stored(table: Layout, key: Row) -> Row | None:
        """Return a stored row, or else the one that is taken: a new member needs its name."""
        return table.read(call.reader, key) or taken.get((table, key))

    for (part, key), row in rows.items():
        own = part.table.read(call.reader, key)
        if part.table is counters.ROWS or not (either := row or own):
            continue
        meaning = differences.meaning(part, own, row)
        details = Details(
            "federation.recover",
            via="server",
            from_zone=-1 if source is None else source,
            parameters={
                "object": differences.name_of(part, either)[:_TEXT_MAX],
                "change": meaning.text[:_TEXT_MAX],
                "grants_rights": meaning.grants,
            },
        )
        write = Write(part.table, key, own, row)
        _, details.changes, _ = comparing.compare({}, [write.statement()], stored, call)
        subjects = records.pack(_subjects(part, key))
        text = msgspec.json.encode(details).decode()
        yield records.insert(call, Record(0, call.now, NOBODY, SERVER.gid, 0, subjects, text))


def _subjects(part: Part, key: Row) -> Iterator[Subject]:
    """Yield the type, ID and owner (always ``NOBODY``) of the objects in a row's audit record.

    ``part`` and ``key`` identify the row. Only pool objects, ACL rules and group memberships yield
    any.
    """
    if part.model:
        yield comparing.type_of(part.model.KIND), int(key[0] or 0), NOBODY
    elif part.table is rules.ROWS:
        yield "acl", int(key[0] or 0), NOBODY
    elif part.only == "GROUP/USERS":
        yield "group", int(key[1] or 0), NOBODY
        yield "user", int(key[2] or 0), NOBODY
