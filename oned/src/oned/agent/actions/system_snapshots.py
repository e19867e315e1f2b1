"""System snapshots: a guest's memory and disks at one moment, stored inside its qcow2 files.

Each also has a *description*, an XML file in the VM's directory.
"""

from __future__ import annotations

from oned.agent import files, network, storage
from oned.agent.backups import tracking
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.facets.snapshots import SNAPSHOTS
from oned.agent.formats import snapshot_xml
from oned.agent.guests import candidates, machines
from oned.agent.protocol import Result
from oned.agent.protocol.system_snapshots import SystemSnapshot, description_file
from oned.agent.storage import disks
from oned.agent.storage.files.volume import data_path


async def create(attempt: Attempt, work: SystemSnapshot) -> Result:
    """Snapshot a running guest, replacing any snapshot of that name, and write the description."""
    if not attempt.noted("complete"):
        # An interrupted attempt, or an earlier VM of a persistent image, may have used the name.
        await delete(attempt, work)
        libvirt = attempt.system.facet(SNAPSHOTS)
        uuid = work["machine"]["uuid"]
        name = work["name"]
        domain = await _definition(attempt, work)
        await attempt.say(f"Saving the memory and disks of {work['machine']['domain']}")
        await attempt.check()
        await libvirt.create(uuid, name, attempt.lock)
        snapshot_xml.check_loadable(domain, await _memory_disk(attempt, domain, name))
        times = await _times(attempt, work)
        for path in times:
            await attempt.system.sync(path)
        xml = snapshot_xml.describe(name, max(times.values(), default=0), domain, work["memory"])
        await files.replace(attempt.system, _description(work), xml.encode())
        await attempt.note("complete", True)
    return {"outcome": "done"}


async def revert(attempt: Attempt, work: SystemSnapshot) -> Result:
    """Revert a running guest to a snapshot, and configure its NICs again.

    This removes the dirty bitmaps of incremental backups. All checks come first, because libvirt
    destroys the guest before it reads the snapshot. If the guest gets another CPU, the result has
    it as ``cpu``.

    Raises:
        Failed: the description is missing, or the snapshot does not match the VM and its disks.
        Uncertain: an interrupted attempt may already have reverted the guest.
    """
    system = attempt.system
    machine = work["machine"]
    name = work["name"]
    if not attempt.noted("complete"):
        await _require_disks(attempt, work)
        # A second revert would discard what the guest has written since the first.
        machines.require_not_issued(attempt)
        saved = (await system.read(_description(work)) or b"").decode(errors="replace")
        if not saved:
            raise Failed(f"{_description(work)} is missing")
        nics = [it for it in machine.get("nics", ()) if "tags" in it and it.get("is_filtered")]
        domain = await _definition(attempt, work)
        domain = snapshot_xml.with_closed_taps(domain, [nic["tap"] for nic in nics])
        memory_disk = await _memory_disk(attempt, domain, name)
        xml = snapshot_xml.for_revert(saved, domain, work["memory"], memory_disk)
        times = await _times(attempt, work)
        for disk in work["disks"]:
            if times.get(data_path(machine, disk)) != snapshot_xml.creation_time(saved):
                raise Failed(f"{disk['name']} is not the disk that the VM had at the snapshot")
        await _check_cpu(attempt, work, snapshot_xml.domain_of(xml), domain)
        await tracking.remove_bitmaps(attempt, machine, work["disks"])  # QEMU refuses with any
        await network.before(attempt, machine.get("nics", ()))  # QEMU may be restarted
        await machines.note_issued(attempt)
        await system.facet(SNAPSHOTS).revert(machine["uuid"], name, xml, attempt.lock)
        await attempt.note("complete", True)
    await network.after(attempt, machine.get("nics", ()))
    await network.restore_limits(attempt, machine)
    if cpu := attempt.noted("cpu"):
        return {"outcome": "done", "details": {"cpu": cpu}}
    return {"outcome": "done"}


async def delete(attempt: Attempt, work: SystemSnapshot) -> Result:
    """Delete a snapshot from each disk that has it, and its description. The guest may be off."""
    system = attempt.system
    machine = work["machine"]
    name = work["name"]
    await _require_disks(attempt, work)
    times = await _times(attempt, work)
    if times and await machines.is_running(system, machine):
        xml = snapshot_xml.describe(
            name, max(times.values()), await _definition(attempt, work), work["memory"]
        )
        await attempt.check()
        await system.facet(SNAPSHOTS).delete(machine["uuid"], name, xml, attempt.lock)
    else:
        for path in times:
            await attempt.check()
            await system.facet(DISK_FILES).delete_internal(path, name, attempt.lock)
    for path in times:
        await system.sync(path)
    await disks.delete(attempt, _description(work))
    return {"outcome": "done"}


async def settle(attempt: Attempt, work: SystemSnapshot) -> Result:
    """Clean up after an interrupted snapshot action, and report whether the snapshot ``exists`` in
    any disk.

    If the guest runs, this drops libvirt's metadata of the snapshot, and configures the NICs again.
    """
    system = attempt.system
    machine = work["machine"]
    await storage.of(attempt, machine).require()
    if await machines.is_running(system, machine):
        await attempt.check()
        await system.facet(SNAPSHOTS).forget(machine["uuid"], work["name"], attempt.lock)
        await network.after(attempt, machine.get("nics", ()))
    return {"outcome": "done", "details": {"exists": bool(await _times(attempt, work))}}


async def _check_cpu(attempt: Attempt, work: SystemSnapshot, saved: str, present: str) -> None:
    """If the ``saved`` domain has another CPU than the ``present`` one, note it in the journal.

    Raises ``Failed`` if this host cannot run it.
    """
    if (cpu := snapshot_xml.cpu_of(saved)) != snapshot_xml.cpu_of(present):
        refusal = "Migrate the VM first, because this host cannot run the snapshot"
        await candidates.check(attempt, work["machine"]["uuid"], {"xml": saved}, refusal)
        await attempt.note("cpu", cpu)


async def _require_disks(attempt: Attempt, work: SystemSnapshot) -> None:
    """Raise ``Failed`` unless the directory is the VM's, and each disk is safe to change."""
    await storage.of(attempt, work["machine"]).require()
    for disk in work["disks"]:
        await storage.volume(attempt, work["machine"], disk).verify()


async def _definition(attempt: Attempt, work: SystemSnapshot) -> str:
    """Return the domain's XML, with passwords. Raise ``Failed`` if it is not running."""
    if not await machines.is_running(attempt.system, work["machine"]):
        raise Failed(f"{work['machine']['domain']} is not running")
    return await attempt.system.facet(SNAPSHOTS).definition(work["machine"]["uuid"])


async def _times(attempt: Attempt, work: SystemSnapshot) -> dict[str, int]:
    """Return the snapshot's creation time, by the path of each disk file that contains it."""
    times = {}
    for disk in work["disks"]:
        path = data_path(work["machine"], disk)
        info = await attempt.system.facet(DISK_FILES).describe(path, disk["format"])
        if work["name"] in info.internal:
            times[path] = info.internal[work["name"]]
    return times


async def _memory_disk(attempt: Attempt, domain_xml: str, name: str) -> str:
    """Return the device name, such as ``vda``, of the disk that holds the memory of snapshot
    ``name``, or "".
    """
    for target, path in snapshot_xml.qcow2_files(domain_xml).items():
        if name in (await attempt.system.facet(DISK_FILES).describe(path, "qcow2")).with_memory:
            return target
    return ""


def _description(work: SystemSnapshot) -> str:
    """Return the path of the snapshot's description."""
    return f"{work['machine']['directory']}/{description_file(work['name'])}"


def _mounts(work: SystemSnapshot) -> list[str]:
    """Return the datastore directories that must be reachable before the action begins."""
    return storage.mounts(work["machine"], work["disks"])


ACTIONS = {
    "create-snapshot": Action(create, _mounts),
    "revert-snapshot": Action(revert, _mounts),
    "delete-snapshot": Action(delete, _mounts),
    "settle-snapshot": Action(settle, _mounts),
}
