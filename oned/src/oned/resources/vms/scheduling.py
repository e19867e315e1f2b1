"""The scheduler's decisions.

``plan`` looks at all hosts, as the leader has them in memory. ``carry_out`` reads only the host
that was chosen, and checks it again: so a placement does not wait for changes of the other hosts.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable

from oned.lifecycle.states import State
from oned.methods import access
from oned.methods.call import Call
from oned.methods.draft import Draft
from oned.methods.failures import action
from oned.placement import requirements
from oned.placement.choice import DatastoreOffer, HostOffer, NoPlacement, Placement, Request, choose
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms import allocation, deployment, holdings, spec, transitions
from oned.resources.vms.model import Vm
from oned.state import xml
from oned.state.callers import Caller
from oned.state.entry import Reader
from oned.state.objects import PoolObject
from oned.state.permissions import Right
from oned.state.users import User

WAITING = (State.PENDING.value[0], State.CLONING.value[0])
"""The values of STATE in which the scheduler looks at a VM."""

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


def waiting(reader: Reader) -> list[tuple[int, int]]:
    """Id and STATE of the VMs that wait."""
    sql = "SELECT oid, state FROM vm_pool INDEXED BY vm_pool_access WHERE state IN (?, ?)"
    return [(int(oid or 0), int(state or 0)) for oid, state in reader.rows(sql, WAITING)]


def plan(call: Call, oid: int, offers: Offers) -> Placement | None:
    """Where a VM should go; None when it is not to be placed now.

    Raises:
        Failure: it fits nowhere.
    """
    vm = call.load(Vm, oid)
    if not _is_placeable(vm):
        return None
    may = _rights_of_owner(call, vm)
    request = Request(
        holdings.capacity(vm),
        spec.clusters(call, vm),
        _requirement(vm, "SCHED_REQUIREMENTS"),
        _requirement(vm, "SCHED_DS_REQUIREMENTS"),
        may_use_host=lambda host: may(Right.MANAGE, offers.hosts[host][0]),
        may_use_datastore=lambda datastore: may(Right.USE, offers.datastores[datastore][0]),
    )
    datastores = [
        DatastoreOffer(datastore.oid, datastore.cluster_ids, attributes)
        for datastore, attributes in offers.datastores.values()
    ]
    try:
        return choose(request, _host_offers(call, offers), datastores)
    except NoPlacement as reason:
        raise action(str(reason)) from None


def carry_out(call: Call, oid: int, placement: Placement | None) -> None:
    """Deploy a VM as planned, or submit one whose images have become ready."""
    vm = call.load(Vm, oid)
    with Draft(call) as draft:
        if vm.phase is State.CLONING:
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
    if vm.phase is State.PENDING and not vm.template.get("SCHED_MESSAGE").endswith(message):
        with Draft(call) as draft:
            transitions.explain(draft, draft.edit(Vm, oid), "SCHED_MESSAGE", message)


def _is_placeable(vm: Vm) -> bool:
    return vm.phase is State.PENDING and vm.lock is None


def _requirement(vm: Vm, name: str) -> requirements.Requirement:
    try:
        return requirements.parse(vm.template.get(name))
    except requirements.ExpressionError as error:
        raise action(f"Error in {name}: {error}") from None


def _rights_of_owner(call: Call, vm: Vm) -> Callable[[Right, PoolObject], bool]:
    user, rules = User.load(call.reader, vm.uid), call.rules
    groups = frozenset(user.groups if user else ())
    owner = Caller(vm.uid, vm.gid, vm.uname, vm.gname, groups, umask=0)
    return lambda right, it: not access.refusal(owner, access.needs(right, it, it.KIND), rules)


def _host_offers(call: Call, offers: Offers) -> list[HostOffer]:
    """A host has the attributes of its cluster, too."""
    ids = {host.cluster_id for host, _ in offers.hosts.values()}
    inherited = {oid: xml.leaves(call.load(Cluster, oid).template.to_xml()) for oid in ids}
    return [
        HostOffer(
            it.oid,
            it.cluster_id,
            it.free,
            len(it.vms),
            ChainMap[str, list[str]](own, inherited[it.cluster_id]),
        )
        for it, own in offers.hosts.values()
    ]
