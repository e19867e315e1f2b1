"""The actions that prepare, boot, stop and delete a VM, and create and delete an image."""

from __future__ import annotations

from posixpath import dirname

from oned.agent import storage
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.guests import machines
from oned.agent.protocol import Result, Work
from oned.agent.storage import disks


async def _import(attempt: Attempt, work: Work) -> Result:
    """Have the image's storage backend create it from a user's file or URL."""
    return await storage.backend(work.get("volume")).import_image(attempt, work)


async def _create(attempt: Attempt, work: Work) -> Result:
    """Have the image's storage backend create it, empty or as a clone."""
    return await storage.backend(work.get("volume")).create_image(attempt, work)


async def _remove(attempt: Attempt, work: Work) -> Result:
    """Have the image's storage backend delete it."""
    return await storage.backend(work.get("volume")).remove_image(attempt, work)


def _own_mounts(work: Work) -> list[str]:
    """Return the directory of the VM's system datastore, which must be reachable.

    A guest whose datastore hangs cannot stop or restart, and libvirt would wait for it.
    """
    return storage.mounts(work["machine"])


ACTIONS = {
    "prepare": Action(
        machines.prepare, lambda work: storage.mounts(work["machine"], work["disks"])
    ),
    "boot": Action(machines.boot, lambda work: storage.mounts_of_xml(work["machine"], work["xml"])),
    "shutdown": Action(machines.shutdown, _own_mounts),
    "destroy": Action(machines.destroy),
    "reboot": Action(machines.restart, _own_mounts),
    "reset": Action(machines.restart, _own_mounts),
    "inspect": Action(machines.inspect),
    "cleanup": Action(machines.cleanup),
    "save": Action(
        machines.save,
        lambda work: storage.mounts(work["machine"]) + disks.mounts(work["disks"].values()),
    ),
    "import": Action(_import, lambda work: [dirname(work["path"])]),
    "create": Action(
        _create, lambda work: [work["directory"], *disks.mounts([work["disk"]["source"]])]
    ),
    "remove": Action(_remove, lambda work: [dirname(work["path"])]),
}
