"""Cleans up a fenced host that answers again, before it gets any other work.

The host may still have stale libvirt domains of VMs that have since moved.
"""

import json

from oned.model.calls.draft import Draft
from oned.model.pools import objects
from oned.resources.hosts.fences import Fence
from oned.resources.hosts.model import Host
from oned.resources.hosts.records import LEFTOVERS
from oned.resources.vms import lifecycle
from oned.resources.vms.lifecycle import Role, engine, store, takeover
from oned.resources.vms.lifecycle.declaration import is_idle
from oned.resources.vms.lifecycle.run import INTERPOSED
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.power import UP
from oned.resources.vms.storage import blocklist

BATCH = 16
"""VMs in one log entry."""


def order_clean_up(draft: Draft, fence: Fence) -> bool:
    """Ask the host to clean up its next batch of VMs, and return False if none were left.

    It must remove the stale domains of VMs that have moved away. Guests that stayed, but that the
    blocklist cut off from their disks, are restarted, and removed from ``fence.disconnected``.
    """
    leftovers = LEFTOVERS.find(draft.call.reader, limit=BATCH, host_id=fence.host_id)
    for leftover in leftovers:
        with (
            store.editing(draft, draft.edit(Vm, leftover.vm)) as run,
            engine.transition(run, f"host {fence.hostname} is back"),
        ):
            takeover.revive(run, leftover)
    batch = fence.disconnected[:BATCH]
    fence.disconnected = fence.disconnected[BATCH:]
    for oid in batch:
        if objects.exists(draft.call.reader, Vm.KIND, oid):  # It may have ended and been purged.
            _reconnect(draft, draft.edit(Vm, oid), fence)
    return bool(leftovers or batch)


def is_released(draft: Draft, host: Host) -> bool:
    """Whether the host has confirmed that all its old domains are gone."""
    for vm in Vm.load_all(draft.call.reader, host.vms):
        run = store.load(draft, vm)
        retired = (
            placement
            for placement in run.placements
            if (placement.host_id, placement.role) == (host.oid, Role.RETIRED)
        )
        works = [json.loads(placement.remaining)[0] for placement in retired]
        if (row := run.orders.get(host.oid)) and row.purpose == INTERPOSED:
            works.append(row.order["work"])
        if any(work["action"] == "release" for work in works):
            return False
    return True


def _reconnect(draft: Draft, vm: Vm, fence: Fence) -> None:
    """Restart an active guest that stayed on its host while that was blocklisted by its storage.

    A storage client that was blocklisted stays broken.
    """
    with store.editing(draft, vm) as run:
        is_here = {placement.host_id for placement in run.active} == {fence.host_id}
        is_active = run.state in UP if is_idle(run) else run.awaited is not None
        if is_here and is_active and blocklist.clusters(draft.call, vm):
            with engine.transition(run, f"host {fence.hostname} was on {blocklist.TITLE}"):
                if is_idle(run):
                    engine.impose(run, lifecycle.create("restart"))
                engine.restart_afterwards(run)
                takeover.interpose(run, run.control("release"))
