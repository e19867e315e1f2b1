"""The increments and the disks of a backup image, and their XML."""

from __future__ import annotations

from typing import NamedTuple

from oned.model.pools import xml
from oned.model.pools.elements import Element, ids
from oned.model.pools.xml import Body


class Increment(NamedTuple):
    """One backup of a chain. The first is a full one, and each other has the changes since.

    Attributes:
        source: its directory for rsync, or its snapshot for restic.
        size: in MB.
    """

    id: int
    source: str
    size: int
    date: int


def _write(chain: tuple[Increment, ...]) -> str:
    records = [
        xml.record(
            "INCREMENT",
            {
                "DATE": each.date,
                "ID": each.id,
                "PARENT_ID": chain[at - 1].id if at else -1,
                "SIZE": each.size,
                "SOURCE": each.source,
                "TYPE": "INCREMENT" if at else "FULL",
            },
        )
        for at, each in enumerate(chain)
    ]
    if not records:
        return "<BACKUP_INCREMENTS/>"
    return f"<BACKUP_INCREMENTS>{''.join(records)}</BACKUP_INCREMENTS>"


def _read(body: Body) -> tuple[Increment, ...]:
    return tuple(
        sorted(
            Increment(int(it["ID"]), it["SOURCE"], int(it["SIZE"]), int(it["DATE"]))
            for it in body.nested("BACKUP_INCREMENTS")
        )
    )


INCREMENTS = Element("increments", "BACKUP_INCREMENTS", _write, _read, is_immutable=True)

# A server of level 3 writes the short form for other images, and servers compare their rows.
DISK_IDS = ids("backup_disk_ids")._replace(
    write=lambda disks: xml.ids("BACKUP_DISK_IDS", disks) if disks else "<BACKUP_DISK_IDS/>"
)
