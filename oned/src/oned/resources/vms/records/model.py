"""Defines a VM's record: a copy of its database rows, which hosts keep beside its disks.

Hosts keep records across upgrades, so add only fields with defaults.
"""

from msgspec import Struct

from oned.agent.protocol.records import Stamp
from oned.model.pools.objects import Kind
from oned.model.tables import orders
from oned.resources.vms.backups.rows import Backup
from oned.resources.vms.lifecycle.placements import Placement, Role
from oned.resources.vms.lifecycle.run import OpenOperation
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import ScheduledAction


class Reference(Struct, frozen=True, omit_defaults=True):
    """An object that a VM uses, with what tells it from a later one of the same ID or name.

    Attributes:
        kind: its root element, such as ``VNET``.
        uid: its owner, with ``uname``; -1 if its kind has none.
        facts: those elements of ``building.FACTS`` that its kind has, by tag.
    """

    kind: str
    oid: int
    name: str
    uid: int = -1
    uname: str = ""
    facts: dict[str, str] = {}


class VmRecord(Struct, frozen=True, omit_defaults=True, kw_only=True):
    """A VM's stored rows at one point of the log, and what they refer to.

    Attributes:
        subject: that of its orders. Unlike the ID, no restored zone gives it to another VM.
        body: its stored XML, with the current history record, snapshots and backup settings.
        former_history: the history record before that one, while an operation is open.
        port_holder: the body of the row that books its console's port.
        backup: the backup that waits or runs.
        images: the stored XML of the images of its disks, kernel and context files, by ID.
        references: what the VM and those images refer to, as far as it exists.
    """

    oid: int
    subject: str
    stamp: Stamp
    body: str
    placements: tuple[Placement, ...] = ()
    operation: OpenOperation | None = None
    former_history: str = ""
    port_holder: str = ""
    schedules: tuple[ScheduledAction, ...] = ()
    backup: Backup | None = None
    images: dict[int, str] = {}
    references: tuple[Reference, ...] = ()

    def vm(self) -> Vm:
        """Return a new ``Vm``, parsed from the XML in the record."""
        return Vm.parse(self.body)

    @property
    def home(self) -> Placement | None:
        """The VM's current placement on a host or in storage, or None if it has none."""
        return next((place for place in self.placements if place.role == Role.HOME), None)

    def reference(self, kind: Kind, oid: int) -> Reference | None:
        """Return the recorded reference to the object with this kind and ID, or None."""
        wanted = kind.root, oid
        return next((used for used in self.references if (used.kind, used.oid) == wanted), None)


def subject_of(vm: Vm) -> str:
    """Return ``vm-<ID>-<creation time>``, which identifies a VM in its orders and directories."""
    return f"{orders.name(Vm.KIND.root, vm.oid)}-{vm.stime}"
