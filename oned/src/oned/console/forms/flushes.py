"""Tells the user which VMs the scheduler cannot move when their host is flushed (emptied)."""

from oned.console import messages
from oned.console.names import Names
from oned.console.viewer import Viewer
from oned.model import activation
from oned.model.calls import wording
from oned.model.calls.failures import Failure
from oned.resources.hosts.model import Host
from oned.resources.vms.scheduler import flushing, surroundings
from oned.resources.vms.scheduler.departures import Departures, in_order
from oned.transactions.fair_scheduling import pause
from oned.transactions.slicing import finish

EXAMINED_MAX = 1000
_REJECTIONS_MAX = 10_000
"""Bounds a preview's time: a VM that fits nowhere is tested against every host, at 20 µs each."""
_SHOWN = 5


async def forecast(viewer: Viewer, host_id: int) -> list[str]:
    """Return sentences on a host's VMs that cannot move, and on any that were not examined."""
    count = len(viewer.call().load(Host, host_id).vms)
    reasons, examined = await _simulate(viewer, host_id)
    sentences = notes(viewer, reasons)
    if examined < count:
        sentences.append(f"Only the first {examined:,} of its {count:,} VMs were checked.")
    return sentences


async def _simulate(viewer: Viewer, host_id: int) -> tuple[dict[int, str], int]:
    """Return the reason, by ID, for each VM that would stay, and the number of VMs examined.

    The largest VMs get room first. Stops early once the VMs that stay, times the other hosts,
    exceed ``_REJECTIONS_MAX``.
    """
    call = flushing.as_if_flushed(viewer.call(), host_id)
    vm_ids = (await finish(in_order(call, call.load(Host, host_id).vms)))[:EXAMINED_MAX]
    if viewer.services.phase is not activation.Phase.ACTIVE:
        return dict.fromkeys(vm_ids, activation.refusal(call.reader).reason), len(vm_ids)
    offers = (await finish(surroundings.current(call))).offers
    reasons = {}
    departures = Departures(offers, host_id)
    for examined, oid in enumerate(vm_ids, 1):
        try:
            await finish(flushing.preview(call, oid, departures))
        except Failure as failure:
            reasons[oid] = failure.reason
            if len(reasons) * (len(offers.hosts) - (host_id in offers.hosts)) > _REJECTIONS_MAX:
                return reasons, examined
        await pause()
    return reasons, len(vm_ids)


def notes(viewer: Viewer, staying: dict[int, str]) -> list[str]:
    """Return sentences that explain which VMs cannot move, given their reasons by VM ID.

    The first ``_SHOWN`` VMs get an entry each. A last entry counts any others.
    """
    labels = Names(viewer).labels("vm", sorted(staying)[:_SHOWN])
    sentences = [
        f"{labels.get(oid) or 'A VM that you may not see'} cannot move."
        f" {wording.sentence(messages.plain(reason))}"
        for oid, reason in sorted(staying.items())[:_SHOWN]
    ]
    more = len(staying) - len(sentences)
    return [*sentences, f"{more} more cannot move."] if more else sentences
