"""Builds the work, the request to a host's agent, for the steps of a migration.

A ``Role`` names one of the VM's placements, or reservations on hosts: its current home, the target,
or the source that it has left. ``migration`` is the migration's unique name.
"""

from collections.abc import Mapping

from oned.agent.protocol import CHECKPOINT, Disk, Location, Machine
from oned.agent.protocol.migration import Receive, Send
from oned.model.tables.levels import Level
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.lifecycle import Role, Run, work
from oned.resources.vms.machine import firmware, hardware
from oned.resources.vms.steps.snapshots import records
from oned.resources.vms.storage import disks, volumes


def machine(run: Run, role: Role) -> Machine:
    """Describe the VM's domain and directory at the placement ``role``, for the agent."""
    return work.machine(run.call, run.vm_at(role))


def is_same_host(run: Run, other: Role) -> bool:
    """Return True if the placement ``other`` is on the same host as the VM's home."""
    return run.placement(other).host_id == run.placement(Role.HOME).host_id


def is_shared(run: Run, role: Role = Role.HOME) -> bool:
    """Return True if all hosts share the directories of a placement's system datastore."""
    return run.call.load(Datastore, run.placement(role).ds_id).backend.shares_directories


def is_same_directory(run: Run, other: Role) -> bool:
    """Return True if the placement ``other`` and the home use one directory on shared storage."""
    return run.placement(other).ds_id == run.placement(Role.HOME).ds_id and is_shared(run)


def shares_storage(run: Run) -> bool:
    """Return True if the home and the target may use the same directory, image or volume."""
    home = machine(run, Role.HOME)
    return is_shared(run) or "volumes" in home or "links" in home


def has_two_copies(run: Run) -> bool:
    """Return True if the guest writes to other files at the target than at its home."""
    in_directory = volumes.files(run.vm.spec.vectors("DISK"))
    has_state = any(map(_is_written, in_directory)) or bool(firmware.state_files(run.vm))
    return has_state and not is_same_directory(run, Role.TARGET)


def new_port(run: Run, old: Role, new: Role) -> int:
    """The console's port in the new placement; 0 if it is unchanged."""
    port = run.placement(new).port
    return 0 if port == run.placement(old).port else port


def prepare(run: Run, migration: str) -> Receive:
    """Build the work that checks the target host, and creates the VM's directory there."""
    datastore = run.call.view(Datastore, run.placement(Role.HOME).ds_id)
    is_mounted = is_shared(run) and run.placement(Role.TARGET).cluster_id in datastore.clusters
    is_remote = not (is_mounted or is_same_host(run, Role.TARGET))
    source = _directory(run, Role.HOME, is_remote=is_remote)
    return Receive(
        action="receive",
        machine=machine(run, Role.TARGET),
        migration=migration,
        source=None if is_same_directory(run, Role.TARGET) else source,
        copies=[],
        blanks=[],
        is_patient=False,
    )


def copy(run: Run, migration: str, *, has_checkpoint: bool) -> Receive:
    """Build the work that copies the files of a guest that does not run to the target.

    The context CD is only copied with a checkpoint, since a boot writes its own.
    """
    order = prepare(run, migration)
    _add_files(order, _volumes(run, with_context=has_checkpoint), mirrors={})
    if has_checkpoint:
        order["copies"].append(CHECKPOINT)
    order["copies"] += records.files(run.vm)
    order["is_patient"] = True
    return order


def receive(run: Run, migration: str) -> Receive:
    """Build the work that prepares the target's files for a live migration."""
    order = prepare(run, migration)
    _add_files(order, _volumes(run), _mirrors(run))
    order["copies"] += records.files(run.vm)
    order["is_live"] = True
    return order


def send(run: Run, migration: str, *, recall: bool = False) -> Send:
    """Build the work that migrates a running guest to the target, or with ``recall`` cancels it."""
    order = Send(
        action="recall" if recall else "send",
        machine=machine(run, Role.HOME),
        migration=migration,
        target=_directory(run, Role.TARGET, is_remote=not is_same_host(run, Role.TARGET)),
        mirrors=_mirrors(run),
        port=new_port(run, Role.HOME, Role.TARGET),
    )
    if not recall and order["target"]["host"] and run.call.has(Level.SAFE_DEFAULTS):
        target = run.call.view(Host, run.placement(Role.TARGET).host_id)
        if address := target.migration_address:
            order["address"] = address
    return order


def _add_files(order: Receive, by_device: dict[str, Disk], mirrors: dict[str, Disk]) -> None:
    """Add the firmware state and the volumes to the files that ``order`` creates on the target.

    Links, and the ``mirrors`` that QEMU fills, are created without data. The others are copied.
    """
    order["state_files"] = order["machine"].get("state_files", [])
    for device, volume in by_device.items():
        if device in mirrors or volume.get("kind") == "link":
            order["blanks"].append(volume)
        else:
            order["copies"].append(volume["name"])


def _mirrors(run: Run) -> dict[str, Disk]:
    """Return the disks that QEMU itself copies in a live migration, by device name.

    There are none if both placements share a directory. To another host, QEMU can copy only
    writable disks.
    """
    if is_same_directory(run, Role.TARGET):
        return {}
    files = {
        device: volume for device, volume in _volumes(run).items() if volume.get("kind") != "link"
    }
    if is_same_host(run, Role.TARGET):
        return files
    return {
        disk["TARGET"]: files[disk["TARGET"]]
        for disk in volumes.files(run.vm.spec.vectors("DISK"))
        if _is_written(disk)
    }


def _is_written(disk: Mapping[str, str]) -> bool:
    """Return True if the guest writes to this disk's own file, rather than to an image."""
    return not (disks.is_cdrom(disk) or disks.is_read_only(disk) or volumes.is_in_place(disk))


def _volumes(run: Run, *, with_context: bool = True) -> dict[str, Disk]:
    """Return the disks in the VM's directory, and optionally its context CD, by device name."""
    files = volumes.files(run.vm.spec.vectors("DISK"))
    by_device = {disk["TARGET"]: volumes.reference(run.call, disk) for disk in files}
    if with_context and (context := hardware.section(run.vm, "CONTEXT")):
        by_device[context["TARGET"]] = Disk(
            name=disks.file_name(context), source=None, format="raw", size_mb=1, filesystem=""
        )
    return by_device


def _directory(run: Run, role: Role, *, is_remote: bool) -> Location:
    """Return the VM's directory at a placement, with the host's name only if ``is_remote``."""
    host = run.placement(role).hostname if is_remote else ""
    return Location(host=host, path=machine(run, role)["directory"])
