"""Computes a cluster's plan, a list of live migrations, and rechecks each before it starts.

Nothing is stored here.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.resources.clusters import Cluster
from oned.resources.hosts.model import Capacity, Host
from oned.resources.settings import cluster_plans
from oned.resources.settings.cluster_plans import Action
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Role
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import choice, demands, plans
from oned.resources.vms.scheduler.choice import HostOffer, NoPlacement
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.optimizer import Bin, Guest, Optimizer
from oned.resources.vms.scheduler.scoring import Sliced
from oned.resources.vms.scheduler.screening import Screening, requirements

_HOSTS_A_SLICE = 64
_SCREENINGS_KEPT = 64


def compute(call: Call, cluster_id: int, offers: Offers) -> Sliced[list[Action]]:
    """Return the live migrations that would balance or pack the monitored hosts of a cluster."""
    settings = cluster_plans.settings(call.load(Cluster, cluster_id).template)
    hosts = [
        candidate
        for _, candidate in sorted(offers.hosts.items())
        if candidate.cluster_id == cluster_id
    ]
    bins = []
    for host in hosts:
        totals = (max(host.share[name], 1) for name in ("MAX_CPU", "MAX_MEM", "TOTAL_CPU"))
        scales = tuple(
            weight / total for weight, total in zip(settings.weights, totals, strict=True)
        )
        bins.append(Bin(host.oid, host.free, scales, list(_guests(call, host))))
        yield
    optimizer = Optimizer(bins, _Targets(call, hosts).search, settings.most_moves)
    yield from optimizer.pack() if settings.packs else optimizer.balance()
    return [
        Action(cluster_id, number, guest.oid, guest.host_id, target.oid, guest.ds_id)
        for number, (guest, target) in enumerate(optimizer.moves.items())
    ]


def _guests(call: Call, host: Host) -> Iterator[Guest]:
    """Yield the host's VMs with their resource usage.

    A migrating VM counts only for its destination.
    """
    for oid in sorted(host.vms):
        by_role = {it.role: it for it in PLACEMENTS.find(call.reader, vm=oid)}
        placed = by_role.get(Role.TARGET) or by_role.get(Role.HOME)
        if placed and placed.host_id == host.oid:
            sample = call.reader.observed.samples.vms.get(oid)
            amounts = placed.cpu, placed.memory_kb, sample.load / 100 if sample else 0
            yield Guest(oid, host.oid, placed.ds_id, placed.booked, amounts)


def verify(call: Call, action: Action) -> Sliced[None]:
    """Raise a ``Failure`` if the scheduler would no longer allow a migration."""
    vm = plans.load_movable(call, action.vm, action.source_id)
    host = plans.target(call, action)
    refusal = yield from _Targets(call, [host]).refusals(vm, {})
    if reason := refusal(host.oid, host.free):
        raise action_error(reason)


class _Targets:
    """Applies the scheduler's conditions to a snapshot of some hosts."""

    def __init__(self, call: Call, hosts: Sequence[Host]) -> None:
        self._call = call
        self._offers = Offers()
        self._screenings: dict[str, Screening] = {}
        for host in hosts:
            self._offers.put_host(host.oid, host)

    def search(
        self, guest: Guest, hosts: Sequence[Bin], planned: Mapping[int, int]
    ) -> Sliced[Bin | None]:
        """Return the first of ``hosts`` that suits the guest, or None if none does.

        Also returns None if the guest cannot migrate, or a trial migration to that host is refused.
        No further host is tried then. ``planned`` has the target hosts of the plan's other
        migrations, by VM ID.
        """
        with suppress(Failure):
            vm = plans.load_movable(self._call, guest.oid, guest.host_id)
            refusal = yield from self.refusals(vm, planned)
            for count, host in enumerate(hosts, 1):
                if not refusal(host.oid, host.free):
                    # The migration has checks of its own. This draft is discarded.
                    plans.migrate(Draft(self._call.again()), vm.oid, host.oid)
                    return host
                if count % _HOSTS_A_SLICE == 0:
                    yield
        return None

    def refusals(
        self, vm: Vm, planned: Mapping[int, int]
    ) -> Sliced[Callable[[int, Capacity], str]]:
        """Return a function of a host's ID and free capacity: why it does not suit the VM, or "".

        ``planned`` has the target hosts of the plan's other migrations, by VM ID.
        """
        call = self._call
        offers = self._offers
        key = repr(requirements(vm))
        screening = self._screenings.get(key) or Screening(call, vm, offers)
        yield from screening.slices
        if len(self._screenings) < _SCREENINGS_KEPT:
            self._screenings[key] = screening
        request = demands.build_request(
            call, vm, offers, screening, keeps_memory=True, planned=planned
        )
        stores = [demands.own_datastore(call, vm)]

        def refusal(oid: int, free: Capacity) -> str:
            """Return why host ``oid``, with this free capacity, cannot take the VM, or "" if it
            can.
            """
            try:
                choice.examine(
                    request, HostOffer(oid, offers.hosts[oid].cluster_id, free, 0), stores
                )
            except NoPlacement as reason:
                return str(reason)
            return ""

        return refusal
