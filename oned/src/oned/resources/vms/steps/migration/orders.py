"""Builds the work of a migration's orders."""

from __future__ import annotations

from oned.agent.protocol import CHECKPOINT, Disk, Location, Machine
from oned.agent.protocol.migration import Receive, Send
from oned.resources.datastores import Datastore
from oned.resources.vms.lifecycle import Role, Run, work
from oned.resources.vms.machine import hardware
from oned.resources.vms.steps.snapshots import records
from oned.resources.vms.storage import disks, volumes


def machine(run: Run, role: Role) -> Machine:
    return work.machine(run.call, run.vm_at(role))


def is_same_host(run: Run, other: Role) -> bool:
    return run.placement(other).host_id == run.placement(Role.HOME).host_id


def is_same_directory(run: Run, other: Role) -> bool:
    return run.placement(other).ds_id == run.placement(Role.HOME).ds_id and _is_shared(run)


def new_port(run: Run, old: Role, new: Role) -> int:
    """The console's port in the new placement; 0 if it is unchanged."""
    port = run.placement(new).port
    return 0 if port == run.placement(old).port else port


def prepare(run: Run, migration: str) -> Receive:
    """Check the target, and create the VM's directory there."""
    is_remote = not (_is_shared(run) or is_same_host(run, Role.TARGET))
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
    """Copy the files of a guest that does not run. A boot writes its own context CD."""
    order = prepare(run, migration)
    _add_files(order, _volumes(run, with_context=has_checkpoint), mirrors={})
    if has_checkpoint:
        order["copies"].append(CHECKPOINT)
    order["copies"] += records.files(run.vm)
    order["is_patient"] = True
    return order


def receive(run: Run, migration: str) -> Receive:
    """Prepare the files that a running guest needs on its target."""
    order = prepare(run, migration)
    _add_files(order, _volumes(run), _mirrors(run))
    order["copies"] += records.files(run.vm)
    order["is_live"] = True
    return order


def send(run: Run, migration: str, *, recall: bool = False) -> Send:
    return Send(
        action="recall" if recall else "send",
        machine=machine(run, Role.HOME),
        migration=migration,
        target=_directory(run, Role.TARGET, is_remote=not is_same_host(run, Role.TARGET)),
        mirrors=_mirrors(run),
        port=new_port(run, Role.HOME, Role.TARGET),
    )


def _add_files(order: Receive, found: dict[str, Disk], mirrors: dict[str, Disk]) -> None:
    order["state_files"] = order["machine"].get("state_files", [])
    for device, volume in found.items():
        if device in mirrors or volume.get("kind") == "link":
            order["blanks"].append(volume)
        else:
            order["copies"].append(volume["name"])


def _mirrors(run: Run) -> dict[str, Disk]:
    """The disks that QEMU copies. To another host, it can copy only writable ones."""
    if is_same_directory(run, Role.TARGET):
        return {}
    files = {device: it for device, it in _volumes(run).items() if it.get("kind") != "link"}
    if is_same_host(run, Role.TARGET):
        return files
    return {
        disk["TARGET"]: files[disk["TARGET"]]
        for disk in volumes.files(run.vm.spec.vectors("DISK"))
        if not (disks.is_cdrom(disk) or disks.is_read_only(disk))
    }


def _volumes(run: Run, *, with_context: bool = True) -> dict[str, Disk]:
    files = volumes.files(run.vm.spec.vectors("DISK"))
    found = {it["TARGET"]: volumes.reference(run.call, it) for it in files}
    if with_context and (context := hardware.section(run.vm, "CONTEXT")):
        found[context["TARGET"]] = Disk(
            name=disks.file_name(context), source=None, format="raw", size_mb=1, filesystem=""
        )
    return found


def _directory(run: Run, role: Role, *, is_remote: bool) -> Location:
    host = run.placement(role).hostname if is_remote else ""
    return Location(host=host, path=machine(run, role)["directory"])


def _is_shared(run: Run) -> bool:
    return run.call.load(Datastore, run.placement(Role.HOME).ds_id).backend.shares_directories
