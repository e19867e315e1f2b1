"""The scheduler's decisions.

``Screening`` evaluates a VM's requirements in slices, since its owner decides what they cost.
``plan`` looks at all hosts, as the leader has them in memory. ``carry_out`` reads only the host
that was chosen, and checks it again: so a placement does not wait for changes of the other hosts.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Iterable, Iterator

from oned.model.access.callers import Caller
from oned.model.access.permissions import Right
from oned.model.accounts.users import User
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.pools import xml
from oned.model.pools.objects import PoolObject
from oned.model.tables.entry import Reader
from oned.model.vm_states import State
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts import reports
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms import allocation, deployment, holdings, spec, transitions, vnc_ports
from oned.resources.vms.model import Vm
from oned.resources.vms.requirements import expressions
from oned.resources.vms.requirements.expressions import Attributes
from oned.resources.vms.requirements.patterns import Budget, TooExpensive
from oned.resources.vms.scheduler.choice import (
    DatastoreOffer,
    HostOffer,
    NoPlacement,
    Placement,
    Request,
    choose,
)

WAITING = (State.PENDING.value[0], State.CLONING.value[0])
"""The values of STATE in which the scheduler looks at a VM."""

STEPS_EACH = 50_000
STEPS_MAX = 2_000_000
"""What an expression may cost on one host or datastore, and on all of them."""

SLICE_STEPS = 4000
"""Steps between two pauses: a few milliseconds."""

_LOOKUP_STEPS = 100
"""What gathering the attributes of one host costs."""

_HOSTS, _DATASTORES = "SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS"

_Attributes = dict[str, list[str]]


class Offers:
    """The hosts and system datastores that take new VMs, with their attributes, by id."""

    def __init__(self) -> None:
        self.hosts: dict[int, tuple[Host, _Attributes]] = {}
        self.datastores: dict[int, tuple[Datastore, _Attributes]] = {}

    def put_host(self, oid: int, host: Host | None) -> None:
        self.hosts.pop(oid, None)
        if host and host.state == MONITORED:
            attributes = xml.leaves(host.body()) | {"CURRENT_VMS": [*map(str, host.vms)]}
            self.hosts[oid] = host, attributes

    def put_datastore(self, oid: int, datastore: Datastore | None) -> None:
        self.datastores.pop(oid, None)
        if datastore and datastore.is_system and datastore.is_enabled:
            self.datastores[oid] = datastore, xml.leaves(datastore.body())


class Screening:
    """Finds the hosts and datastores that meet the requirements of one VM.

    Attributes:
        slices: each step of it does a bounded part of the work. It raises a ``Failure`` for an
            expression that is malformed or too expensive.
    """

    def __init__(self, call: Call, oid: int, offers: Offers) -> None:
        self.vm = call.load(Vm, oid)
        self.slices = self._screen(call, offers)
        self._accepted: dict[str, set[int]] = {}

    def accepts(self, requirement: str, oid: int) -> bool:
        return requirement not in self._accepted or oid in self._accepted[requirement]

    def _screen(self, call: Call, offers: Offers) -> Iterator[None]:
        stores = [(oid, attributes) for oid, (_, attributes) in offers.datastores.items()]
        for name, candidates in ((_HOSTS, _host_attributes(call, offers)), (_DATASTORES, stores)):
            try:
                if _is_placeable(self.vm) and self.vm.template.get(name):
                    yield from self._evaluate(name, candidates)
            except expressions.ExpressionError as error:
                raise action_error(f"Error in {name}: {error}") from None
            except TooExpensive:
                raise action_error(
                    f"Error in {name}: it takes more than {STEPS_EACH} steps for one candidate or"
                    f" {STEPS_MAX} for all. Use fewer comparisons or simpler patterns"
                ) from None

    def _evaluate(self, name: str, candidates: Iterable[tuple[int, Attributes]]) -> Iterator[None]:
        requirement = expressions.parse(self.vm.template.get(name))
        accepted = self._accepted[name] = set()
        total, unpaused = Budget(STEPS_MAX), 0
        for oid, attributes in candidates:
            if requirement(attributes, budget := Budget(STEPS_EACH)):
                accepted.add(oid)
            total.spend(budget.spent)
            unpaused += budget.spent + _LOOKUP_STEPS
            if unpaused >= SLICE_STEPS:
                unpaused = 0
                yield


def waiting(reader: Reader) -> list[tuple[int, int, int]]:
    """Id, STATE and owner of the VMs that wait."""
    sql = "SELECT oid, state, uid FROM vm_pool INDEXED BY vm_pool_access WHERE state IN (?, ?)"
    found = reader.rows(sql, WAITING)
    return sorted((int(oid or 0), int(state or 0), int(uid or 0)) for oid, state, uid in found)


def plan(
    call: Call, oid: int, offers: Offers, screening: Screening | None = None
) -> Placement | None:
    """Where a VM should go; None when it is not to be placed now.

    What is left of the ``screening`` is done here, without pauses.

    Raises:
        Failure: it fits nowhere.
    """
    screening = screening or Screening(call, oid, offers)
    for _ in screening.slices:
        pass
    vm = screening.vm
    if not _is_placeable(vm):
        return None
    may, port = _rights_of_owner(call, vm), vnc_ports.port_of(vm)
    request = Request(
        holdings.capacity(vm),
        spec.clusters(call, vm),
        has_port_on=lambda host: port is None or vnc_ports.is_free(call, host, port),
        may_use_host=lambda host: may(Right.MANAGE, offers.hosts[host][0]),
        may_use_datastore=lambda datastore: may(Right.USE, offers.datastores[datastore][0]),
    )
    hosts = [
        HostOffer(it.oid, it.cluster_id, it.free, len(it.vms), screening.accepts(_HOSTS, it.oid))
        for it, _ in offers.hosts.values()
    ]
    datastores = [
        DatastoreOffer(it.oid, it.cluster_ids, screening.accepts(_DATASTORES, it.oid))
        for it, _ in offers.datastores.values()
    ]
    try:
        return choose(request, hosts, datastores)
    except NoPlacement as reason:
        raise action_error(str(reason)) from None


def carry_out(call: Call, oid: int, placement: Placement | None) -> None:
    """Deploy a VM as planned, or submit one whose images have become ready."""
    vm = call.load(Vm, oid)
    with Draft(call) as draft:
        if vm.lifecycle_state is State.CLONING:
            if transitions.accepts(vm, event := allocation.readiness(call, vm)):
                transitions.fire(draft, draft.edit(Vm, oid), event)
        elif placement and _is_placeable(vm):
            host, store = call.load(Host, placement.host), call.load(Datastore, placement.datastore)
            if host.state == MONITORED and store.is_enabled:
                deployment.check_capacity(vm, host)
                deployment.deploy(draft, draft.edit(Vm, oid), host, store, by="the scheduler")


def explain(call: Call, oid: int, reason: str) -> None:
    """Show on a VM why it stays pending, unless it says so already."""
    vm, message = call.load(Vm, oid), xml.printable(f"Cannot dispatch VM: {reason}")
    if vm.lifecycle_state is State.PENDING and not vm.template.get("SCHED_MESSAGE").endswith(
        message
    ):
        with Draft(call) as draft:
            transitions.explain(draft, draft.edit(Vm, oid), "SCHED_MESSAGE", message)


def _is_placeable(vm: Vm) -> bool:
    return vm.lifecycle_state is State.PENDING and vm.lock is None


def _rights_of_owner(call: Call, vm: Vm) -> Callable[[Right, PoolObject], bool]:
    user, rules = User.load(call.reader, vm.uid), call.rules
    groups = frozenset(user.groups if user else ())
    owner = Caller(vm.uid, vm.gid, vm.uname, vm.gname, groups, umask=0)
    return lambda right, it: not access.refusal(owner, access.needs(right, it, it.KIND), rules)


def _host_attributes(call: Call, offers: Offers) -> Iterator[tuple[int, Attributes]]:
    """Yield each host's attributes: its own, then its last report's, then its cluster's."""
    inherited: dict[int, _Attributes] = {}
    for host, own in list(offers.hosts.values()):  # they may change during a pause
        if host.cluster_id not in inherited:
            template = call.load(Cluster, host.cluster_id).template.to_xml("CLUSTER_TEMPLATE")
            inherited[host.cluster_id] = xml.leaves(f"<HOST>{template}</HOST>")
        sample = xml.leaves(reports.with_sample(call, host.oid, "<HOST><MONITORING/></HOST>"))
        yield host.oid, ChainMap[str, list[str]](own, sample, inherited[host.cluster_id])
