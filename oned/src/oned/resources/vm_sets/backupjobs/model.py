"""A backup job as it is stored."""

from dataclasses import dataclass, field
from typing import ClassVar

from oned.model.access.acl import ObjectType
from oned.model.pools.elements import (
    EGID,
    ID,
    LOCK,
    NAME,
    OWNER,
    PERMISSIONS,
    TEMPLATE,
    Element,
    ids,
    number,
)
from oned.model.pools.objects import Kind, PoolObject
from oned.resources.settings.backup_settings import FIELDS
from oned.template import types

DEFAULT_PRIORITY = 50
VMS = types.ListOf(types.Integer(), ",", most=1024)
"""A list of VMs in BACKUP_VMS."""
ALL = "ALL"
"""The BACKUP_VMS of a job that covers every VM that its owner may manage when it runs."""


class _Covered(types.ListOf[int]):
    def parse(self, text: str) -> tuple[int, ...]:
        """Parse a list of IDs, or ``ALL``, which gives (-1,)."""
        return (-1,) if types.bare(text).upper() == ALL else super().parse(text)

    def format(self, value: tuple[int, ...]) -> str:
        """Return the IDs separated by commas, or ``ALL``."""
        return ALL if value == (-1,) else super().format(value)


COVERED = _Covered(VMS.item, VMS.separator, VMS.most)
"""The type of BACKUP_VMS."""

_NEXT_VM = Element(
    "next_vm",
    "NEXT_VM",
    lambda oid: f"<NEXT_VM>{oid}</NEXT_VM>" if oid >= 0 else "",
    lambda body: body.integer("NEXT_VM", -1),
    is_immutable=True,
)


@dataclass(slots=True, kw_only=True)
class BackupJob(PoolObject):
    """A list of VMs that are backed up with the same settings.

    Attributes:
        outdated_vms: those that wait for their turn in the current run.
        next_vm: the ID from which a run over all VMs has yet to queue them, or -1.
    """

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.BACKUPJOB,
        root="BACKUPJOB",
        elements=(
            *(ID, *OWNER, NAME, LOCK, PERMISSIONS, number("priority")),
            *(number("last_backup_time"), number("last_backup_duration"), ids("sched_actions")),
            *(ids("updated_vms"), ids("outdated_vms"), ids("backing_up_vms"), ids("error_vms")),
            *(TEMPLATE, EGID, _NEXT_VM),
        ),
        taken_by="BACKUP JOB",
        per_owner=True,
        has_sizes=True,
        called="backup job",
        shared=False,
    )

    priority: int = DEFAULT_PRIORITY
    last_backup_time: int = 0
    last_backup_duration: int = 0
    sched_actions: set[int] = field(default_factory=set)
    updated_vms: set[int] = field(default_factory=set)
    outdated_vms: set[int] = field(default_factory=set)
    backing_up_vms: set[int] = field(default_factory=set)
    error_vms: set[int] = field(default_factory=set)
    egid: int = -1
    next_vm: int = -1

    @property
    def covers_all(self) -> bool:
        """Whether BACKUP_VMS is ``ALL``. Then ``vms`` is empty."""
        return self.template.get("BACKUP_VMS").upper() == ALL

    @property
    def vms(self) -> tuple[int, ...]:
        """The VM IDs in BACKUP_VMS, in the order of their backups. Some may not exist."""
        return tuple(dict.fromkeys(VMS.read(self.template.get("BACKUP_VMS"), ())))

    @property
    def settings(self) -> dict[str, str]:
        """The backup settings, such as MODE, that override those of the VMs in the job's runs."""
        return {name: value for name in FIELDS if (value := self.template.get(name))}

    @property
    def is_running(self) -> bool:
        """Whether any of the job's backups is queued or in progress."""
        return bool(self.outdated_vms or self.backing_up_vms) or self.next_vm >= 0

    @property
    def is_sequential(self) -> bool:
        """Whether the VMs are backed up one at a time: EXECUTION is not PARALLEL."""
        return self.template.get("EXECUTION").upper() != "PARALLEL"

    def forget(self, vm: int) -> None:
        """Remove a VM from the sets of updated, outdated, running and failed backups."""
        for vm_ids in (self.updated_vms, self.outdated_vms, self.backing_up_vms, self.error_vms):
            vm_ids.discard(vm)
