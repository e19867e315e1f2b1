"""Keeps system snapshots, which contain a guest's memory, out of persistent images."""

from __future__ import annotations

from oned.agent import storage
from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.protocol import Result, Work
from oned.agent.storage.files.volume import data_path


async def purge(attempt: Attempt, work: Work) -> Result:
    """Delete the internal qcow2 snapshots that ``work["system_snapshots"]`` lists for each disk.

    A disk that is no longer in the VM's directory is skipped. ``Failed`` is only a warning in the
    result, because a damaged disk must still be saved or deleted.
    """
    result = Result(outcome="done")
    system = attempt.system
    for disk, names in work.get("system_snapshots", ()):
        # Once the VM's link to an image is gone, that image may belong to another VM.
        if disk["name"] not in await system.names(work["machine"]["directory"]):
            continue
        store = storage.of(attempt, work["machine"])
        qemu = system.facet(DISK_FILES)
        try:
            await store.require()
            await storage.volume(attempt, work["machine"], disk).verify()
            path = data_path(work["machine"], disk)
            for name in (await qemu.describe(path, "qcow2")).internal:
                if name in names:
                    await attempt.check()
                    await qemu.delete_internal(path, name, attempt.lock)
            await system.sync(path)
        except Failed as error:
            result["warning"] = f"System snapshots may remain in {disk['source']['path']}: {error}"
    return result
