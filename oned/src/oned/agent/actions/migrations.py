"""The actions of a migration. ``oned.agent.protocol.migration`` describes them."""

from __future__ import annotations

from oned.agent import storage
from oned.agent.errors import Failed, Unavailable
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.migrations import MIGRATIONS
from oned.agent.guests import candidates, halts, machines
from oned.agent.migration import target
from oned.agent.migration.handover import Handover
from oned.agent.migration.mirrors import DiskMove
from oned.agent.migration.source import DomainMove
from oned.agent.protocol import HALTED, Result, Work, layer_names
from oned.agent.protocol.migration import Receive, Send, Vacate
from oned.agent.storage import disks


async def _receive(attempt: Attempt, work: Receive) -> Result:
    """Prepare this host for a VM. Raise ``Failed`` if libvirt rejects the order's ``candidate``.

    If there is no verdict, the result only has a warning.
    """
    if candidate := work.get("candidate"):
        refusal = "The target cannot run this guest, so it was not moved"
        await candidates.check(attempt, work["machine"]["uuid"], candidate, refusal)
    return await target.receive(attempt, work)


async def send(attempt: Attempt, work: Send) -> Result:
    """Migrate a running VM to another host or datastore, and report whether it has ``moved``.

    The action ``recall`` starts nothing, and only completes or undoes an earlier migration. A
    migration is tried once, because a second try could meet what the first left on the target.
    """
    # Without the directory, a missing record of the handover would prove nothing.
    await storage.of(attempt, work["machine"]).require()
    move = DomainMove(attempt, work) if work["target"]["host"] else DiskMove(attempt, work)
    is_wanted = work["action"] == "send"
    if is_wanted and not await Handover(attempt, work).has_begun():
        try:
            await _require_movable(attempt, work)
            await move.run()
        except (Failed, Unavailable) as error:
            await attempt.note("error", str(error))
    has_moved = await move.settle()
    if has_moved or not is_wanted:
        return {"outcome": "done", "details": {"moved": has_moved}}
    message = attempt.noted("error") or "The migration was interrupted on its source host"
    return {"outcome": "failed", "message": message, "details": {"moved": False}}


async def vacate(attempt: Attempt, work: Vacate) -> Result:
    """Delete the directory that a migrated VM has left. Raise ``Failed`` if a guest uses a file.

    Nothing is done if the VM has since returned to that shared datastore.
    """
    store = storage.of(attempt, work["machine"])
    if await store.epoch() > work["machine"].get("epoch", 0):
        return {"outcome": "done"}
    for name in await attempt.system.names(work["machine"]["directory"]):
        await disks.require_unused(attempt.system, store.path(name))
    await store.delete_all()
    return {"outcome": "done"}


async def _require_movable(attempt: Attempt, work: Send) -> None:
    """Raise ``Failed`` unless the guest is running (not paused, asleep or crashed), and uses
    each disk to be copied.
    """
    machine = work["machine"]
    if not await machines.is_running(attempt.system, machine):
        raise Failed(f"{machine['domain']} is not running")
    if state := await halts.state_of(attempt, machine):
        raise Failed(HALTED + halts.describe(state))
    drives = await attempt.system.facet(MIGRATIONS).drives(machine["uuid"])
    for device, disk in work["mirrors"].items():
        # A disk that the guest has ejected would arrive empty.
        path = layer_names.disk_of(drives[device].path) if device in drives else ""
        if path != f"{machine['directory']}/{disk['name']}":
            raise Failed(f"The domain does not use {disk['name']}. Migrate it without --live")


def _mounts(work: Work) -> list[str]:
    """Return the datastore directories that must be reachable before the action begins."""
    return storage.mounts(work["machine"]) + disks.mounts([work.get("source"), work.get("target")])


ACTIONS = {
    "receive": Action(_receive, _mounts),
    "send": Action(send, _mounts),
    "recall": Action(send, _mounts),
    "probe": Action(target.probe),
    "adopt": Action(target.adopt, _mounts),
    "vacate": Action(vacate, _mounts),
    "discard": Action(target.discard, _mounts),
}
