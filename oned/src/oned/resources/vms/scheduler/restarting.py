"""Chooses the hosts on which the VMs of a fenced host restart, as the forecast does."""

from functools import partial

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.calls.slices import Steps
from oned.resources.hosts.model import Host
from oned.resources.vms.ha import evacuation
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler.departures import Departures, Terms, in_order
from oned.resources.vms.scheduler.offers import Offers


class Restarts:
    """One pass over the VMs of the fenced host ``host_id``."""

    def __init__(self, offers: Offers, host_id: int) -> None:
        self._departures = Departures(offers, host_id)

    def queue(self, call: Call) -> Steps[list[int]]:
        """Return the IDs of the host's VMs, in the order in which they get room."""
        return in_order(call, call.load(Host, self._departures.host_id).vms)

    def plan(self, call: Call, oid: int) -> Steps[int]:
        """Return the ID of the next host of a VM that is due, or raise ``Failure`` if none fits."""
        last = self._departures
        if not last.has_decided(oid):  # The VMs of other fenced hosts take room meanwhile.
            self._departures = Departures(last.offers, last.host_id)
        terms = Terms(partial(_check_due, call), has_failed=True)
        return self._departures.place(call, call.load(Vm, oid), terms)


def _check_due(call: Call, vm: Vm) -> None:
    """Raise ``Failure`` unless the VM should restart elsewhere now, and can."""
    if not evacuation.is_due(call, vm.oid):
        raise action_error("It waits for its host")
