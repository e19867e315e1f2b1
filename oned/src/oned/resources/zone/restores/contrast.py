"""Describes how two versions of a VM differ, and how a host differs from one of them.

Each difference is a clause such as "it has gained disk 2". ``known`` is the restored database's
version. ``later`` is from a record, the copy of the VM's definition on its host.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple, Self

from oned.agent.protocol.records import Directory, Domain
from oned.model.calls.call import Call
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State
from oned.resources.datastores.backends import BY_TM_MAD
from oned.resources.vms.lifecycle.declaration import KINDS
from oned.resources.vms.lifecycle.placements import Placement, Role
from oned.resources.vms.lifecycle.run import OpenOperation
from oned.resources.vms.model import Vm
from oned.resources.vms.records.model import VmRecord
from oned.resources.vms.schedules.model import ScheduledAction
from oned.resources.vms.storage import disks, stored_files, volumes
from oned.resources.zone.restores import definitions
from oned.template import Vector

_TRACELESS = ("poweroff", "resume", "restart", "backup")
"""Operations that leave nothing to take in: reports correct the power state."""

_DISK_FILE = re.compile(r"disk\.([0-9]{1,9})(?:\.snap/([0-9]{1,9}))?")


class Version(NamedTuple):
    """A VM as the database or a record has it."""

    vm: Vm
    placements: Sequence[Placement]
    operation: OpenOperation | None
    schedules: Sequence[ScheduledAction] = ()

    @classmethod
    def of(cls, record: VmRecord) -> Self:
        """Build the version that a record describes."""
        return cls(record.vm(), record.placements, record.operation, record.schedules)

    @property
    def home(self) -> Placement | None:
        """The VM's main placement, or None if it has none."""
        return next((place for place in self.placements if place.role == Role.HOME), None)

    @property
    def storing_to(self) -> Placement | None:
        """The placement to whose directory a stop or undeploy is copying the VM's files, or
        None.
        """
        targets = (place for place in self.placements if place.role == Role.TARGET)
        return next((place for place in targets if place.directory), None)

    @property
    def activity(self) -> str:
        """The kind of the VM's running operation, such as "deploy", or "" if there is none.

        Internal operations that users do not see, such as an inspection, also give "".
        """
        kind = self.operation.kind if self.operation else ""
        return "" if kind in KINDS and KINDS[kind].KIND.is_hidden else kind

    @property
    def must_have_files(self) -> bool:
        """Whether some host or datastore must have files of the VM, even if it has no record."""
        home = self.home
        if home is None or home.vm_mad == DUMMY or self.vm.read_only:
            return False
        if self.activity in ("deploy", "adopt", "recreate", "rebuild"):
            return self.vm.lifecycle_state is State.BOOT
        is_stored = any(place.is_stored for place in self.placements)
        return not is_stored or self.keeps_files_when_undeployed

    @property
    def keeps_files_when_undeployed(self) -> bool:
        """Whether the VM's directory is shared or holds a disk, and so outlasts an undeploy."""
        backend = BY_TM_MAD[self.home.tm_mad] if self.home else None
        is_shared = backend is not None and backend.shares_directories
        return is_shared or any(map(volumes.is_in_directory, _hard_disks(self.vm)))


def leased_nics(vm: Vm) -> list[Vector]:
    """Return the VM's NICs, aliases and PCI devices that have a network ID and a MAC address."""
    devices = (device for name in ("NIC", "NIC_ALIAS", "PCI") for device in vm.spec.vectors(name))
    return [nic for nic in devices if nic.get("NETWORK_ID", "").isdecimal() and nic.get("MAC")]


def of_place(known: Version, later: Version) -> Iterator[str]:
    """Yield a clause that says where the VM went, if its home in ``later`` differs from
    ``known``.
    """
    home = later.home
    if _site(known.home) == _site(home):
        return
    if home is None:
        yield "it has left its host"
    elif home.is_stored:
        yield "it was stopped" if stored_files.has_memory(later.vm) else "it was undeployed"
    else:
        yield f"it went to {home.hostname}, datastore {home.ds_id}"


def _site(place: Placement | None) -> tuple[int, int, str] | None:
    """Return a placement's host ID (-1 if it is on no host), datastore ID and directory."""
    return place and (max(place.host_id, -1), place.ds_id, place.directory)


def of_definition(call: Call, known: Version, later: Version) -> Iterator[str]:
    """Yield a clause for each part of the VM's stored definition that differs."""
    before = definitions.parts(call, known.vm, known.schedules)
    after = definitions.parts(call, later.vm, later.schedules)
    for name in before | after:
        if name not in before:
            yield f"it has gained {name}"
        elif name not in after:
            yield f"it has lost {name}"
        elif before[name] != after[name]:
            is_owner = name == definitions.OWNER
            yield f"it was given to {later.vm.uname}" if is_owner else f"{name} has changed"


def of_operation(known: Version, later: Version) -> Iterator[str]:
    """Yield a clause if an operation has progressed since the restored point, or began after it.

    Harmless cases, such as a first boot or a new poweroff, yield nothing.
    """
    if known.activity and _progress(known) == _progress(later):
        return
    is_booted = later.activity == "deploy" or later.vm.lifecycle_state is State.RUNNING
    if known.activity == "deploy" and is_booted:
        return  # A first boot may be repeated: it destroys nothing.
    if known.activity:
        yield f"its operation {known.activity} has gone on"
    elif later.activity and later.activity not in _TRACELESS:
        yield f"it had begun the operation {later.activity}"


def _progress(version: Version) -> tuple[int, str, str] | None:
    """Return the ID, kind and step of the open operation, or None if there is none."""
    operation = version.operation
    return operation and (operation.id, operation.kind, operation.step)


def of_domain(expected: Version, domain: Domain) -> Iterator[str]:
    """Yield a clause for each drive or NIC that the guest ``domain`` has beyond ``expected``.

    Unless an operation is running, also yield one for each hard disk or NIC that it lacks.
    """
    spec = expected.vm.spec
    present = {f"drive {disk['target']}" for disk in domain["disks"]}
    present |= {f"NIC {nic['mac']}" for nic in domain["nics"]}
    required = {f"drive {disk.get('TARGET')}" for disk in _hard_disks(expected.vm)}
    required |= {f"NIC {nic.get('MAC')}" for nic in spec.vectors("NIC")}
    allowed = {f"drive {drive.get('TARGET')}" for drive in _drives(expected.vm)}
    allowed |= {f"NIC {device.get('MAC')}" for device in spec.vectors("PCI")}
    yield from (f"its guest has the {name}" for name in sorted(present - required - allowed))
    if not expected.activity:
        yield from (f"its guest lacks the {name}" for name in sorted(required - present))


def of_directory(expected: Version, directory: Directory, *, is_imported: bool) -> Iterator[str]:
    """Yield a clause for each unexpected disk, snapshot or memory file, and each missing hard disk.

    Missing disks and unexpected saved memory count only for a VM that is on a host and has no
    operation. If the zone ``is_imported``, snapshots and saved memory are ignored, because files
    that OpenNebula left look like them.
    """
    vm = expected.vm
    files = directory["files"]
    disk_ids = {drive.get("DISK_ID") for drive in _drives(vm)}
    for match in filter(None, map(_DISK_FILE.fullmatch, files)):
        if match[2] is None:
            is_unknown = match[1] not in disk_ids
        else:
            tree = vm.snapshots.get(int(match[1]))
            is_unknown = not is_imported and int(match[2]) >= (tree.next_id if tree else 0)
        if is_unknown:
            yield f"its directory has {match[0]}"
    if expected.activity or not vm.lifecycle_state.is_on_host:
        return
    if "checkpoint" in files and not (is_imported or stored_files.may_have_checkpoint(vm)):
        yield "its directory has saved memory"
    for disk in _hard_disks(vm):
        if volumes.is_in_directory(disk) and disks.file_name(disk) not in files:
            yield f"its directory lacks {disks.file_name(disk)}"


def _drives(vm: Vm) -> list[Mapping[str, str]]:
    """Return the VM's DISK and CONTEXT vectors."""
    return [*vm.spec.vectors("DISK"), *vm.spec.vectors("CONTEXT")]


def _hard_disks(vm: Vm) -> list[Mapping[str, str]]:
    """Return the VM's disks, except CD-ROMs."""
    return [disk for disk in vm.spec.vectors("DISK") if not disks.is_cdrom(disk)]
