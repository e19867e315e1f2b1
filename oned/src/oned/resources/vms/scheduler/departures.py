"""Plans where the VMs that leave one host go. Nothing is stored.

A flush, its preview and the forecast of a host's failure all use it, so they agree.
"""

from collections.abc import Hashable, Iterable

from oned.model.calls.call import Call
from oned.model.calls.slices import OBJECT, Steps
from oned.resources.vms.capacity import demand
from oned.resources.vms.ha import evacuation
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import demands, rescheduling
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.screening import Screening, requirements


def in_order(call: Call, vm_ids: Iterable[int]) -> Steps[list[int]]:
    """Return the IDs of the VMs that exist, in the order in which they get room: largest first."""
    keys = {}
    for oid in vm_ids:
        if vm := Vm.load(call.reader, oid):
            keys[oid] = evacuation.restart_order(vm)
        yield OBJECT
    return sorted(keys, key=keys.__getitem__)


class Departures:
    """The next hosts of the VMs of ``host_id``. Each booked VM leaves less room for the next."""

    def __init__(self, offers: Offers, host_id: int) -> None:
        self.offers = offers
        self.host_id = host_id
        self._ranking = offers.ranking.copy()
        self._ranking.put(host_id, None)
        self._screenings: dict[Hashable, Screening] = {}
        self._targets: dict[int, int] = {}

    def screen(self, call: Call, vm: Vm) -> Steps[Screening]:
        """Return the finished screening for a VM. Raise ``Failure`` if it has an invalid rule."""
        key = tuple(requirements(vm).items())
        if key not in self._screenings:
            screening = Screening(call, vm, self.offers)
            yield from screening.slices
            self._screenings[key] = screening
        return self._screenings[key]

    def choose(
        self, call: Call, vm: Vm, *, has_failed: bool = False, is_recreated: bool = False
    ) -> Steps[int]:
        """Return the ID of the best host for a VM, or raise ``Failure`` if none fits.

        ``has_failed`` assumes that its host is dead, and ``is_recreated`` that it is deployed anew.
        """
        screening = yield from self.screen(call, vm)
        offers = self.offers
        keeps_memory = not has_failed and rescheduling.keeps_memory(call, vm)
        request = demands.build_request(
            call, vm, offers, screening, keeps_memory=keeps_memory, planned=self._targets
        )
        if has_failed:  # The next host then needs no room for the VMs that are affined to this one.
            request = request._replace(group_needs=None)
        if is_recreated:
            stores = demands.datastores(vm, screening, offers.datastores.values())
        else:
            stores = [demands.own_datastore(call, vm)]
        hosts = screening.ordered(self._ranking)
        return rescheduling.first_fitting(call, vm, offers, request, hosts, stores)

    def book(self, vm: Vm, host_id: int) -> None:
        """Count a VM on its next host, for capacity and affinity."""
        self._ranking.book(host_id, demand.capacity(vm))
        self._targets[vm.oid] = host_id
