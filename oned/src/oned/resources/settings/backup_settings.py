"""How a VM is backed up: the items of its BACKUP_CONFIG, which a backup job has too."""

from dataclasses import dataclass, field, replace
from typing import Any

from oned.model.pools import xml
from oned.model.pools.elements import Element
from oned.model.pools.xml import Body
from oned.template import types

INCREMENTS_MAX = 256
"""The most increments in one chain of backups. The next backup is a full one."""


class _DiskIds(types.ListOf[int]):
    def parse(self, text: str) -> tuple[int, ...]:
        """Parse a list into sorted, unique IDs. An empty tuple means all disks."""
        # Forms send -1 for all disks. A stored VM has NONE if its listed disks were detached.
        is_all = types.bare(text) in ("-1", "NONE")
        return () if is_all else tuple(sorted(set(super().parse(text))))


DISK_IDS = _DiskIds(types.Integer(), ",", most=64)
KEEP_LAST = types.Integer()

FIELDS: dict[str, types.Type[Any]] = {
    "MODE": types.Choice("FULL", "INCREMENT"),
    "INCREMENT_MODE": types.Choice("CBT", "SNAPSHOT"),
    "KEEP_LAST": KEEP_LAST,
    "FS_FREEZE": types.Choice("NONE", "AGENT", "SUSPEND"),
    "BACKUP_VOLATILE": types.BOOLEAN,
    "DISK_IDS": DISK_IDS,
    "INTERACTIVE": types.UNSUPPORTED,
}
"""The items that users set."""


@dataclass(frozen=True, slots=True)
class Backups:
    """The element BACKUPS of a VM.

    Attributes:
        config: the items in ``FIELDS``, and those that the server keeps.
        images: the ids of its complete backups.
    """

    config: dict[str, str] = field(default_factory=dict)
    images: frozenset[int] = frozenset()

    @property
    def is_incremental(self) -> bool:
        return self.config.get("MODE") == "INCREMENT"

    @property
    def keep_last(self) -> int:
        """The number of backups to keep, or 0 to keep all."""
        return KEEP_LAST.read(self.config.get("KEEP_LAST", ""), 0)

    @property
    def has_volatile(self) -> bool:
        """Whether backups include the VM's volatile disks."""
        return types.BOOLEAN.read(self.config.get("BACKUP_VOLATILE", ""), True)

    @property
    def disk_ids(self) -> tuple[int, ...]:
        """The IDs of the disks to back up. Empty means all disks."""
        return DISK_IDS.read(self.config.get("DISK_IDS", ""), ())

    @property
    def job(self) -> int:
        """The ID of the backup job that the VM belongs to, or -1."""
        return int(self.config.get("BACKUP_JOB_ID") or -1)

    @property
    def chain(self) -> int:
        """The ID of the backup image that gets the next increment, or -1 if a full backup is
        next.
        """
        return int(self.config.get("INCREMENTAL_BACKUP_ID") or -1)

    @property
    def checkpoint(self) -> str:
        """The name of the last incremental backup's checkpoint, or "" if there is none.

        The disks track which blocks have changed since that checkpoint.
        """
        return self.config.get("LAST_BACKUP_ID", "")

    def configured(self, **items: object) -> Backups:
        """Return a copy with these items. An empty value removes its item."""
        merged = self.config | {name: str(value) for name, value in items.items()}
        return replace(self, config={name: value for name, value in merged.items() if value})

    def without_chain(self) -> Backups:
        """Return a copy whose next backup is a full one."""
        if self.chain < 0:
            return self
        return self.configured(INCREMENTAL_BACKUP_ID=-1, LAST_INCREMENT_ID=-1, LAST_BACKUP_ID="")


NO_BACKUPS = Backups()


def _write(backups: Backups) -> str:
    """Serialize a VM's backup settings and backup IDs as the XML element BACKUPS."""
    items = [
        f"<{name}>{xml.cdata(value)}</{name}>" for name, value in sorted(backups.config.items())
    ]
    config = f"<BACKUP_CONFIG>{''.join(items)}</BACKUP_CONFIG>" if items else "<BACKUP_CONFIG/>"
    images = xml.ids("BACKUP_IDS", backups.images) if backups.images else "<BACKUP_IDS/>"
    return f"<BACKUPS>{config}{images}</BACKUPS>"


def _read(body: Body) -> Backups:
    """Parse the element BACKUPS of a VM's XML. Return ``NO_BACKUPS`` if it is missing or empty."""
    for element in body.elements("BACKUPS"):
        if any(map(len, element)):
            return Backups(
                {str(child.tag): child.text or "" for child in element.iterfind("BACKUP_CONFIG/*")},
                frozenset(int(child.text or 0) for child in element.iterfind("BACKUP_IDS/ID")),
            )
    return NO_BACKUPS


ELEMENT = Element("backups", "BACKUPS", _write, _read, is_immutable=True)
