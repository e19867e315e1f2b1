"""Chooses networks for the NICs with NETWORK_MODE = auto, at deployment and hotplug.

``Connections`` are pairs of a NIC ID and a network ID.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from oned.model.access.callers import SERVER
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.slices import QUERY, UNPARSED, Paced, Steps
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks
from oned.model.pools import markup, xml
from oned.resources.networks import views
from oned.resources.networks.model import Network
from oned.resources.vms.attributes.requirements.expressions import Attributes
from oned.resources.vms.capacity import demand
from oned.resources.vms.contextualization import context
from oned.resources.vms.definition import spec
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nics
from oned.resources.vms.scheduler import owners, scoring
from oned.resources.vms.scheduler.choice import Connections, NoPlacement
from oned.resources.vms.scheduler.offers import stored_ids
from oned.template import types

EXTRA_MAX = 16 * 1024
SEARCHES_MAX = 3


class Candidates:
    """The best networks in each cluster for the NICs of one VM."""

    def __init__(self, call: Call, vm: Vm) -> None:
        self._call = call.again()
        self._vm = vm
        self._call.caller = SERVER  # the result must not depend on who asks
        self._nics = {int(nic["NIC_ID"]): nic for nic in nics.unconnected(vm)}
        self._best: defaultdict[tuple[int, int], list[int]] = defaultdict(list)  # by NIC, cluster
        self._reasons: dict[int, str] = {}
        self._clusters: dict[int, frozenset[int]] = {}

    def search(self) -> Iterator[None]:
        """Return an iterator that finds and stores the best networks for each of the VM's automatic
        NICs.

        Each iteration does a little of the work, so that the caller can pause. Exhaust it before
        calling ``choose``.
        """
        return iter(Paced(self._search()))

    def _search(self) -> Steps[None]:
        """Rank the networks that the VM's owner may use, and record the best by NIC and cluster.

        Yield the cost of each step, so that the caller can pause.
        """
        call = self._call
        usable = dict[int, Attributes]()
        may = owners.rights(call, owners.of(call, self._vm))
        for oid in stored_ids(call, Network.KIND):
            network = Network.load(call.reader, oid)
            yield (2 + len(network.ranges) if network else 1) * QUERY
            if network and may(Right.USE, network):
                shown = yield from views.summary(call, network)
                usable[oid] = xml.leaves(shown)
                self._clusters[oid] = network.cluster_ids
                yield len(shown) // UNPARSED + markup.count_elements(shown) * 16
        settings = call.config.network_policy
        default = ("USED_LEASES", "-USED_LEASES", settings.rank, "PRIORITY")[settings.policy]
        for number, nic in self._nics.items():
            name = "SCHED_REQUIREMENTS"
            rank = nic.get("SCHED_RANK", default)
            scores = yield from scoring.score(
                f"NIC/{name}", nic.get(name, ""), rank, usable.items()
            )
            self._reasons[number] = (
                f"No virtual network meets {name} for NIC {number}"
                if usable
                else f"User is not authorized to use any virtual network for NIC {number}"
            )
            for oid in sorted(scores, key=scores.__getitem__, reverse=True):
                # With as many networks as there are NICs, the others cannot take them all.
                if any(
                    len(self._best[number, cluster]) < len(self._nics)
                    for cluster in self._clusters[oid]
                ):
                    self._try(number, oid)
                    yield None

    def _try(self, number: int, oid: int) -> None:
        """Record network ``oid`` as a candidate for NIC ``number``, if a trial lease succeeds.

        Otherwise record the reason, such as a full network or quota. No lease is kept.
        """
        copy = replace(self._vm, spec=self._vm.spec.copy())
        try:
            connect(Draft(self._call.again()), copy, ((number, oid),))
        except Failure as failure:
            self._reasons[number] = f"No network for NIC {number} ({failure.text.rstrip('.')})"
        else:
            for cluster in self._clusters[oid]:
                self._best[number, cluster].append(oid)

    def choose(self, cluster: int) -> Connections:
        """Return a network of this cluster for each automatic NIC, or raise ``NoPlacement``."""
        options = {number: self._best[number, cluster] for number in self._nics}
        for number, networks in options.items():
            if not networks:
                raise NoPlacement(self._reasons[number])
        if not self._call.config.scheduler.different_networks:
            return tuple((number, ranked[0]) for number, ranked in options.items())
        holders: dict[int, int] = {}
        if not all(_match(number, options, holders, set()) for number in options):
            raise NoPlacement("Too few virtual networks to give each NIC a different one")
        return tuple(sorted((number, oid) for oid, number in holders.items()))


def _match(
    nic: int, options: Mapping[int, list[int]], holders: dict[int, int], seen: set[int]
) -> bool:
    """Try to give ``nic`` a network that no other NIC has, and return True on success.

    ``options`` has each NIC's possible networks, best first. ``holders`` maps each assigned network
    to its NIC, and is updated in place. If none is free, other NICs are moved to their alternatives
    (bipartite matching). ``seen`` collects the networks that were tried.
    """
    for oid in sorted(options[nic], key=holders.__contains__):
        if oid not in seen:
            seen.add(oid)
            if oid not in holders or _match(holders[oid], options, holders, seen):
                holders[oid] = nic
                return True
    return False


def connect(draft: Draft, vm: Vm, connections: Connections) -> None:
    """Lease an address for each connection, and add the NICs to the VM's context.

    The rights and quotas of the VM's owner apply.
    """
    with owners.acting_for(draft.call, vm), demand.recounted(draft, vm, check=True):
        for number, network_id in connections:
            context.add_nic(draft, vm, nics.connect(draft, vm, number, network_id))


def complete(draft: Draft, vm: Vm, cluster: int, connections: Connections) -> None:
    """Connect a VM's automatic NICs for a deployment in ``cluster``, or raise ``Failure``.

    Networks are chosen for those that ``connections`` does not name. The VM's automatic
    requirements are updated.
    """
    if not connections and not nics.unconnected(vm):
        return
    for _, oid in connections:
        if cluster not in draft.call.view(Network, oid).clusters:
            raise action_error(f"Virtual network [{oid}] is not in the host's cluster [{cluster}]")
    connect(draft, vm, connections)
    if nics.unconnected(vm):
        connect(draft, vm, _choose(draft.call, vm, cluster))
    spec.set_automatic_requirements(vm, sorted(spec.clusters(draft.call, vm) or ()))
    spec.check_size(vm)


def choose_for_hotplug(call: Call, vm: Vm, nic: dict[str, str]) -> int:
    """Return the ID of the best network for ``nic``, which is to be attached to a deployed VM.

    No lease is taken. Raise ``Failure`` if no network in the VM's cluster suits it.
    """
    copy = replace(vm, spec=vm.spec.copy())
    nics.add_unconnected(Draft(call.again()), copy, nic)
    ((_, oid),) = _choose(call, copy, vm.current_history.cid)
    return oid


def _choose(call: Call, vm: Vm, cluster: int) -> Connections:
    """Return a network in ``cluster`` for each automatic NIC, or raise ``Failure``.

    No lease is taken. The search pauses for other calls, so it is repeated, a few times at most, if
    one of them has taken the last address.
    """

    def search(own: Call) -> Steps[Connections]:
        """Run one search in steps, and return the chosen networks, or raise ``Failure``."""
        candidates = Candidates(own, vm)
        yield from candidates.search()
        try:
            return candidates.choose(cluster)
        except NoPlacement as reason:
            raise action_error(str(reason)) from None

    for attempt in range(SEARCHES_MAX):
        connections = call.sliced((vm.oid, cluster, attempt, *nics.unconnected(vm)), search)
        with suppress(Failure):
            connect(Draft(call.again()), replace(vm, spec=vm.spec.copy()), connections)
            break
    return connections


def read_connections(extra: str) -> Connections:
    """Parse the NICs in the template argument of ``one.vm.deploy``. Refuse any other content."""
    if len(extra) > EXTRA_MAX:
        raise action_error(f"The template has {EXTRA_MAX >> 10} KiB at most")
    template = TemplateArgument.parse(extra).accept()
    kind = types.Integer(0)
    if len(template) != len(template.vectors("NIC")):
        raise action_error("The template may only have NIC = [ NIC_ID = ..., NETWORK_ID = ... ]")
    return tuple(
        (checks.required(nic, "NIC_ID", kind), checks.required(nic, "NETWORK_ID", kind))
        for nic in template.vectors("NIC")
    )
