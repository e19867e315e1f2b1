"""Moves the files of stopped and undeployed VMs to a storage host and back.

The hypervisor runs both copies, so a storage host needs no login on other hosts.
"""

from __future__ import annotations

from collections.abc import Iterable
from posixpath import dirname

from oned.agent import storage
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.guests import machines
from oned.agent.migration import target
from oned.agent.protocol import SNAPSHOTS_SUFFIX, Location, Result
from oned.agent.protocol.migration import Receive
from oned.agent.protocol.placements import Reserve, Transfer
from oned.agent.storage import directories, disks, trees, unexpected
from oned.agent.storage.files import inspection, snapshot_files


async def reserve(attempt: Attempt, work: Reserve) -> Result:
    """Create the VM's directory on the storage host, and check that its files will fit.

    Raises ``Failed`` if space is lacking, or if a shared datastore is not mounted.
    """
    directory = work["machine"]["directory"]
    if work["is_mounted"]:
        await attempt.mounts.require_shared(dirname(dirname(directory)))
    await directories.claim(attempt, directory)
    if (free_mb := (await attempt.mounts.space(dirname(directory)))["free_mb"]) < work["size_mb"]:
        raise Failed(
            f"Not enough space in {dirname(directory)} on the storage host: the VM needs up to"
            f" {work['size_mb']} MB, and {free_mb} MB are free"
        )
    return {"outcome": "done"}


async def store(attempt: Attempt, work: Transfer) -> Result:
    """Deactivate the VM's volumes on this host, and copy its directory to the storage host.

    ``work["stored"]`` is the destination. Without it, nothing is copied. Raises ``Failed`` if the
    guest runs.
    """
    machine = work["machine"]
    if await machines.is_running(attempt.system, machine):
        raise Failed(f"{machine['domain']} is running, so its disks cannot be stored")
    await storage.of(attempt, machine).require()
    await storage.deactivate(attempt, machine)
    if stored := work["stored"]:
        for name in await attempt.system.names(machine["directory"]):
            if name.endswith(SNAPSHOTS_SUFFIX):
                path = f"{machine['directory']}/{name.removesuffix(SNAPSHOTS_SUFFIX)}"
                await snapshot_files.remove_former_name(attempt, path)
        # These stay on this host, which lists them. Otherwise each move would leave another copy.
        kept = await unexpected.files(attempt, machine["directory"])
        await _copy(attempt, work, disks.local(machine["directory"]), stored, kept)
    return {"outcome": "done"}


async def _copy(
    attempt: Attempt, work: Transfer, source: Location, target: Location, skipped: Iterable[str]
) -> None:
    """Copy a VM's directory without the ``skipped`` paths. Its links to images stay links."""
    links = {disk["name"]: disk["source"] for disk in work.get("links", ())}
    for name, image in links.items():
        assert image is not None
        await inspection.require_link(attempt.system, f"{source['path']}/{name}")
        await disks.link(attempt, f"{target['path']}/{name}", image["path"])
    await trees.copy_directory(attempt, source, target, [*skipped, *links])


async def fetch(attempt: Attempt, work: Transfer) -> Result:
    """Prepare this host for a stopped or undeployed VM, and copy its directory from the storage
    host.

    ``work["stored"]`` is the source. Without it, nothing is copied.
    """
    machine = work["machine"]
    stored = work["stored"]
    if not (stored or work["is_shared"]):
        await storage.of(attempt, machine).claim()
    arrival = Receive(
        action="receive",
        machine=machine,
        migration=work["migration"],
        source=stored,
        copies=[],
        blanks=[],
        is_patient=True,
    )
    await target.receive(attempt, arrival)
    if stored:
        await _copy(attempt, work, stored, disks.local(machine["directory"]), ())
    return {"outcome": "done"}


def _mounts(work: Transfer) -> list[str]:
    """Return the datastore directories that must be reachable before the action begins."""
    return storage.mounts(work["machine"]) + disks.mounts([work["stored"]])


ACTIONS = {
    "reserve": Action(reserve, lambda work: storage.mounts(work["machine"])),
    "store": Action(store, _mounts),
    "fetch": Action(fetch, _mounts),
}
