"""Data stored beside a user or group: quotas, and a group's VLAN rules.

OpenNebula has separate tables for these, so that a change of limits does not write the object.
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from oned.model.tables.entry import Reader
from oned.model.tables.table import Table


class OfUser(NamedTuple):
    """A user's row."""

    user_oid: int
    body: str


class OfGroup(NamedTuple):
    """A group's row."""

    group_oid: int
    body: str


class Attached(Table[OfUser | OfGroup]):
    """A table with at most one XML body for each user, or for each group."""

    def body(self, reader: Reader, oid: int) -> str | None:
        """Return the XML stored for a user or group, or None."""
        row = self.get(reader, oid)
        return row.body if row else None

    def read_all(self, reader: Reader, oids: Iterable[int]) -> dict[int, str]:
        """Return the stored XML of the users or groups ``oids``, by ID.

        Those without a row are omitted.
        """
        numbers = ", ".join([str(int(oid)) for oid in oids])
        rows = reader.rows(f"{self._select} WHERE {self.key[0]} IN ({numbers})")
        return {int(row[0] or 0): str(row[1]) for row in rows}

    def sizes(self, reader: Reader, oids: Iterable[int]) -> Counter[int]:
        """Return the size in bytes of the XML stored for each of these users or groups, by ID."""
        key = self.key[0]
        numbers = ", ".join([str(int(oid)) for oid in oids])
        rows = reader.rows(
            f"SELECT {key}, length(CAST(body AS BLOB)) FROM {self.name} WHERE {key} IN ({numbers})"  # noqa: S608
        )
        return Counter({int(oid or 0): int(size or 0) for oid, size in rows})
