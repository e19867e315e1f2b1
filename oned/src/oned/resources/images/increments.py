"""The increments and the disks of a backup image, and their XML."""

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
    """Render a chain of increments as ``BACKUP_INCREMENTS`` XML."""
    records = [
        xml.record(
            "INCREMENT",
            {
                "DATE": increment.date,
                "ID": increment.id,
                "PARENT_ID": chain[index - 1].id if index else -1,
                "SIZE": increment.size,
                "SOURCE": increment.source,
                "TYPE": "INCREMENT" if index else "FULL",
            },
        )
        for index, increment in enumerate(chain)
    ]
    if not records:
        return "<BACKUP_INCREMENTS/>"
    return f"<BACKUP_INCREMENTS>{''.join(records)}</BACKUP_INCREMENTS>"


def _read(body: Body) -> tuple[Increment, ...]:
    """Parse the increments in an image's body, sorted by ID."""
    return tuple(
        sorted(
            Increment(int(item["ID"]), item["SOURCE"], int(item["SIZE"]), int(item["DATE"]))
            for item in body.nested("BACKUP_INCREMENTS")
        )
    )


INCREMENTS = Element("increments", "BACKUP_INCREMENTS", _write, _read, is_immutable=True)

# Images that are no backups are stored with the short form, and servers compare their rows.
DISK_IDS = ids("backup_disk_ids")._replace(
    write=lambda disks: xml.ids("BACKUP_DISK_IDS", disks) if disks else "<BACKUP_DISK_IDS/>"
)
