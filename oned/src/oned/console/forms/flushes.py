"""Predicts which VMs the scheduler cannot move when their host is flushed (emptied)."""

from __future__ import annotations

from oned.console import messages
from oned.console.forms import dry_runs
from oned.console.forms.base import ApiCall
from oned.console.names import Names
from oned.console.viewer import Viewer
from oned.model.calls import wording
from oned.model.calls.failures import Failure
from oned.resources.datastores.model import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.capacity import demand
from oned.resources.vms.ha import evacuation
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import rescheduling
from oned.resources.vms.scheduler.offers import Offers, stored_ids
from oned.transactions.fair_scheduling import pause

EXAMINED_MAX = 500
_SHOWN = 5


async def obstacles(viewer: Viewer, host_id: int) -> dict[int, str]:
    """Simulate moving a host's VMs, and return the reason, by VM ID, for each that would stay.

    VMs that can move use up capacity for those after them. At most ``EXAMINED_MAX`` are examined.
    """
    call = viewer.call()
    offers = Offers()
    reasons = {}
    for store in Datastore.load_all(call.reader, stored_ids(call, Datastore.KIND)):
        offers.put_datastore(store.oid, store)
    for oid in stored_ids(call, Host.KIND):
        offers.put_host(oid, Host.load(call.reader, oid))
        await pause()
    for oid in sorted(call.load(Host, host_id).vms)[:EXAMINED_MAX]:
        try:
            await _rehearse(viewer, oid, offers)
        except Failure as failure:
            reasons[oid] = failure.reason
        await pause()
    return reasons


async def _rehearse(viewer: Viewer, oid: int, offers: Offers) -> None:
    """Simulate rescheduling a VM, and reserve its capacity on the chosen host in ``offers``.

    Raises:
        Failure: the VM cannot move.
    """
    await _decide(viewer, ApiCall("one.vm.action", "resched", oid))
    screening = rescheduling.screen(viewer.call(), oid, offers)
    for _ in screening.slices:
        await pause()
    call = viewer.call()
    vm = call.load(Vm, oid)
    target = rescheduling.choose_host(call, oid, offers, screening)
    if not evacuation.has_fenced_home(call, vm):
        settings = call.config.migration
        how = bool(settings.live_rescheds), True, -1, settings.cold_mode
        await _decide(viewer, ApiCall("one.vm.migrate", oid, target, *how))
    offers.ranking.book(target, demand.capacity(vm))


async def _decide(viewer: Viewer, wanted: ApiCall) -> None:
    """Dry-run a call, and raise its ``Failure`` if it would be refused."""
    if failure := (await dry_runs.decide(viewer, wanted)).failure:
        raise failure


def notes(viewer: Viewer, staying: dict[int, str]) -> list[str]:
    """Return sentences that explain which VMs cannot move, given their reasons by VM ID.

    The first ``_SHOWN`` VMs get an entry each. A last entry counts any others.
    """
    names = Names(viewer)
    sentences = [
        f"{names.of('vm', oid) or 'A VM that you may not see'} cannot move."
        f" {wording.sentence(messages.plain(reason))}"
        for oid, reason in sorted(staying.items())[:_SHOWN]
    ]
    more = len(staying) - len(sentences)
    return [*sentences, f"{more} more cannot move."] if more else sentences
