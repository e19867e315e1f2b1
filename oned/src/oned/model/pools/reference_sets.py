"""Sets of IDs that may grow large, such as the VMs of an image, with one row for each member.

A set is identified by its *relation*, such as ``IMAGE/VMS``, and the ID of its owner, here the
image. Members can also be *inline*, in the owner's XML, as those of a new zone's objects are.

A resource declares ``elements.references(name)`` and a field of type ``ReferenceSet``. ``Draft``
writes the rows, and ``oned.model.common.joins`` puts them into the XML that clients get.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, MutableSet, Sequence
from typing import NamedTuple

from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table


class Reference(NamedTuple):
    """One member of a set. ``relation`` is the set's path in the XML, such as ``IMAGE/VMS``."""

    relation: str
    owner_id: int
    member_id: int


REFERENCES = Table("object_references", Reference, key=3, shared=True)

_OF_OWNER = "SELECT member_id FROM object_references WHERE relation = ? AND owner_id = ?"
_ALL = REFERENCES.query(_OF_OWNER, prefix=2)
_AMONG = " AND member_id IN (SELECT value FROM json_each(?))"
_SOME = REFERENCES.query(_OF_OWNER + _AMONG, prefix=2)
_COUNT = rows.loose(REFERENCES.name, _OF_OWNER.replace("member_id", "count(*)"))
_NEWEST = rows.loose(REFERENCES.name, f"{_OF_OWNER} ORDER BY member_id DESC LIMIT ?")


def members(
    reader: Reader, relation: str, owner_id: int, among: list[int] | None = None
) -> set[int]:
    """Return the IDs in an owner's set, without the inline ones. ``among`` limits them."""
    query = _ALL(relation, owner_id) if among is None else _SOME(relation, owner_id, str(among))
    return {int(member or 0) for (member,) in reader.rows(*query)}


def count(reader: Reader, relation: str, owner_id: int) -> int:
    """Count the IDs in an owner's set, without the inline ones."""
    return int(reader.rows(*_COUNT(relation, owner_id))[0][0] or 0)


def sizes(reader: Reader, relation: str, owner_ids: Sequence[int]) -> Counter[int]:
    """Estimate how many characters the set's rows add to each owner's XML, by owner ID."""
    counts = reader.rows(
        "SELECT owner_id, count(*) FROM object_references WHERE relation = ?"
        " AND owner_id IN (SELECT value FROM json_each(?)) GROUP BY owner_id",
        (relation, str(list(owner_ids))),
    )
    return Counter(
        {int(oid or 0): int(count or 0) * len("<ID>12345</ID>") for oid, count in counts}
    )


class ReferenceSet(MutableSet[int]):
    """A set that reads only the rows that it needs.

    ``add``, ``discard``, ``in`` and truth tests take constant time, and calls about different
    members do not wait for each other. ``len`` and iteration wait for every change of the set.
    An object that was parsed rather than loaded knows only the members in its XML.

    Attributes:
        inline: the members in the owner's body.
        added: the members that need a row.
        removed: the members whose row is to be deleted.
    """

    __slots__ = ("_owner", "_reader", "added", "inline", "removed")

    def __init__(self, inline: Iterable[int] = ()) -> None:
        self.inline = set(inline)
        self.added: set[int] = set()
        self.removed: set[int] = set()
        self._reader: Reader | None = None
        self._owner = ("", -1)

    def bind(self, reader: Reader, relation: str, owner_id: int) -> None:
        """Attach the set to an owner's stored rows, which it then reads on demand."""
        self._reader = reader
        self._owner = (relation, owner_id)

    def __contains__(self, member: object) -> bool:
        if member in self.added or member in self.inline:
            return True
        if self._reader is None or member in self.removed or not isinstance(member, int):
            return False
        return REFERENCES.get(self._reader, *self._owner, member) is not None

    def __bool__(self) -> bool:
        if self.added or self.inline:
            return True
        if self._reader is None:
            return False
        # One remaining member settles it, so the decision depends on that row alone.
        newest = self._reader.rows(*_NEWEST(*self._owner, len(self.removed) + 1))
        return any(member in self for (member,) in newest) or len(self) > 0

    def __iter__(self) -> Iterator[int]:
        return iter(sorted(self._all()))

    def __len__(self) -> int:
        return len(self._all())

    def _all(self) -> set[int]:
        """Return all stored and inline members, with unsaved additions and removals applied."""
        stored = set() if self._reader is None else members(self._reader, *self._owner)
        return (stored - self.removed) | self.added | self.inline

    def add(self, value: int) -> None:
        """Add an ID in memory. Its row is written when the owner is stored."""
        if value in self.removed:
            self.removed.remove(value)
        elif value not in self:
            self.added.add(value)

    def discard(self, value: int) -> None:
        """Remove an ID in memory, if present. Its row is deleted when the owner is stored."""
        if value in self.added or value in self.inline:
            self.added.discard(value)
            self.inline.discard(value)
        elif value in self:
            self.removed.add(value)
