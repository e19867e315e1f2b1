"""The snapshots of a disk or an image, and their XML.

A ``Tree`` is immutable. Its active snapshot is the one from which the disk's current content
descends.
"""

from dataclasses import dataclass, replace
from typing import NamedTuple

from oned.model.pools import xml
from oned.model.pools.elements import Element
from oned.model.pools.xml import Body

NONE = -1


class Snapshot(NamedTuple):
    """A snapshot. ``size`` is the disk's size in MB when it was taken."""

    id: int
    parent: int
    date: int
    size: int
    name: str


@dataclass(frozen=True, slots=True)
class Tree:
    """Records which snapshot descends from which. Their data is independent.

    Attributes:
        active: the snapshot that the present content descends from.
        next_id: IDs are never reused.
    """

    snapshots: tuple[Snapshot, ...] = ()
    active: int = NONE
    next_id: int = 0

    @property
    def ids(self) -> list[int]:
        return [each.id for each in self.snapshots]

    @property
    def total_mb(self) -> int:
        """The sum of the sizes that the disk had at each snapshot."""
        return sum(each.size for each in self.snapshots)

    def get(self, number: int) -> Snapshot:
        """Return the snapshot with this ID, or raise ``ValueError``."""
        return self.snapshots[self.ids.index(number)]

    def add(self, name: str, size_mb: int, now: int) -> Tree:
        """Return a tree with a new child of the active snapshot. The child is not activated."""
        new = Snapshot(self.next_id, self.active, now, size_mb, name)
        return Tree((*self.snapshots, new), self.active, self.next_id + 1)

    def activate(self, number: int) -> Tree:
        """Return a tree in which snapshot ``number`` is the active one."""
        return replace(self, active=number)

    def rename(self, number: int, name: str) -> Tree:
        """Return a tree in which snapshot ``number`` has a new name."""
        renamed = (it._replace(name=name) if it.id == number else it for it in self.snapshots)
        return replace(self, snapshots=tuple(renamed))

    def remove(self, number: int) -> Tree:
        """Return a tree without snapshot ``number``, whose children move to its parent.

        If it was the active snapshot, the parent becomes active.
        """
        parent = self.get(number).parent
        kept = (
            snapshot._replace(parent=parent) if snapshot.parent == number else snapshot
            for snapshot in self.snapshots
            if snapshot.id != number
        )
        return Tree(tuple(kept), parent if self.active == number else self.active, self.next_id)

    def to_xml(self, disk_id: int | None = None) -> str:
        """Render the tree as a ``SNAPSHOTS`` element, with a DISK_ID if one is given."""
        disk = "" if disk_id is None else f"<DISK_ID>{disk_id}</DISK_ID>"
        return (
            f"<SNAPSHOTS><ALLOW_ORPHANS>{'YES' if self.next_id else 'NO'}</ALLOW_ORPHANS>"
            f"<CURRENT_BASE>-1</CURRENT_BASE>{disk}<NEXT_SNAPSHOT>{self.next_id}</NEXT_SNAPSHOT>"
            f"{''.join(map(self._snapshot_xml, self.snapshots))}</SNAPSHOTS>"
        )

    def _snapshot_xml(self, snapshot: Snapshot) -> str:
        fields = snapshot._asdict() | {
            "active": "YES" if snapshot.id == self.active else "",
            "children": ",".join(
                str(child.id) for child in self.snapshots if child.parent == snapshot.id
            ),
        }
        return xml.record(
            "SNAPSHOT", {key: value for key, value in sorted(fields.items()) if value != ""}
        )


EMPTY = Tree()


def _read(body: Body) -> dict[int, Tree]:
    """Parse a body's SNAPSHOTS elements into trees by disk ID. An image's has the key -1."""
    trees = {}
    for element in body.elements("SNAPSHOTS"):
        snapshots = tuple(
            Snapshot(
                id=int(node.findtext("ID", "")),
                parent=int(node.findtext("PARENT", "")),
                date=int(node.findtext("DATE", "")),
                size=int(node.findtext("SIZE", "")),
                name=node.findtext("NAME", ""),
            )
            for node in element.iterchildren("SNAPSHOT")
        )
        active = int(element.findtext("SNAPSHOT[ACTIVE]/ID") or NONE)
        next_id = int(element.findtext("NEXT_SNAPSHOT") or 0)
        trees[int(element.findtext("DISK_ID") or NONE)] = Tree(snapshots, active, next_id)
    return trees


def _write(trees: dict[int, Tree]) -> str:
    """Render one SNAPSHOTS element for each disk, ordered by disk ID."""
    return "".join([trees[disk_id].to_xml(disk_id) for disk_id in sorted(trees)])


OF_IMAGE = Element(
    "snapshots", "SNAPSHOTS", Tree.to_xml, lambda it: _read(it).get(NONE, EMPTY), is_immutable=True
)
OF_DISKS = Element("snapshots", "SNAPSHOTS", _write, _read, is_repeated=True, copy=dict)
