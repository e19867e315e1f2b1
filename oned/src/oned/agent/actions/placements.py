"""Actions that begin or end a VM's placement on this host."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent import machines, storage
from oned.agent.action import Action
from oned.agent.attempt import Attempt
from oned.agent.errors import Failed
from oned.agent.protocol import Machine, Result


class Handover(TypedDict):
    """Take or give up a VM.

    activate  take over its volumes, so that orders of earlier epochs are rejected on every host
    release   destroy its domain and clean up its network; no volume is touched
    delete    delete its volumes, unless a guest uses them
    """

    action: Literal["activate", "release", "delete"]
    machine: Machine


async def activate(attempt: Attempt, work: Handover) -> Result:
    await storage.of(attempt, work["machine"]).activate()
    return {"outcome": "done"}


async def delete(attempt: Attempt, work: Handover) -> Result:
    machine = work["machine"]
    if await machines.is_running(attempt.system, machine):
        raise Failed(f"{machine['domain']} is running, so its disks cannot be deleted")
    await storage.of(attempt, machine).delete_all()
    return {"outcome": "done", "running": False}


ACTIONS = {
    "activate": Action(activate, lambda work: storage.mounts(work["machine"])),
    "release": Action(machines.destroy),
    "delete": Action(delete, lambda work: storage.mounts(work["machine"])),
}
