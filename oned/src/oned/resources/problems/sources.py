"""Declares which tables to read to find the problems of objects, and combines the results.

A ``Source`` examines the objects of one pool. It yields facts: either an object's problem, or the
data of a host or datastore, which can only be checked together.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial

from oned.fitness import problems
from oned.model.calls.call import Call
from oned.model.pools import search
from oned.model.pools.objects import Kind
from oned.model.vm_states import State
from oned.resources.datastores.model import Datastore
from oned.resources.hooks.log import LOG
from oned.resources.hooks.model import Hook
from oned.resources.hosts.gateway_placements import PLACEMENTS
from oned.resources.hosts.maintenance import MOVERS
from oned.resources.hosts.model import Host
from oned.resources.images import model as images
from oned.resources.networks.lease_rows import LEASES
from oned.resources.networks.model import Network
from oned.resources.problems import guests, hardware, hooks
from oned.resources.problems.affected import Affected
from oned.resources.secgroups.model import ERRORS, SecurityGroup
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.backups.rows import FAILURES
from oned.resources.vms.machine.hardware import KNOWN
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import JOB_SCHEDULES, SCHEDULES

# ruff: noqa: S608  # the statements are made of constants

type Fact = Affected | hardware.HostFacts | Datastore

_AMONG = "IN (SELECT value FROM json_each(?1))"
_STUCK = f"SELECT host_id FROM {MOVERS.name} WHERE host_id {_AMONG} AND reason != ''"
_UNFILTERED = f"SELECT host_id FROM {ERRORS.name} WHERE host_id {_AMONG}"
_VM_CODES = ", ".join(sorted(str(state.value) for state in {*guests.FAILED_STATES, State.PENDING}))
_FAILED_OR_PENDING = (
    f"SELECT oid FROM vm_pool INDEXED BY vm_pool_access WHERE oid {_AMONG}"
    f" AND (+state, +lcm_state) IN (VALUES {_VM_CODES})"
)
_LISTENING = (
    f"SELECT oid FROM vm_pool WHERE oid {_AMONG} AND (+state, +lcm_state) = {State.RUNNING.value}"
    f" AND {search.may_contain('LISTEN', KNOWN)}"
)
_MISSED = (
    f"SELECT vm FROM {SCHEDULES.name} WHERE vm {_AMONG} AND message != ''"
    f" UNION ALL SELECT vm FROM {FAILURES.name} WHERE vm {_AMONG}"
)


@dataclass(frozen=True, slots=True, eq=False)
class Source:
    """One way to examine the objects of a pool.

    Attributes:
        read: returns what is kept of an object, given its stored XML.
        parts: further tables that ``read`` uses, each with its column for the object's ID.
        suspects: a query that narrows a list of IDs to those worth reading. Without one, all are.
    """

    kind: Kind
    read: Callable[[Call, str], Iterable[Fact]]
    parts: Mapping[str, str] = field(default_factory=dict)
    suspects: str = ""

    def narrow(self, call: Call, ids: list[int]) -> set[int]:
        """Return those ``ids`` whose objects may have a problem, and so must be read.

        The source's query selects them. A source without one returns all.
        """
        if not self.suspects:
            return set(ids)
        return {int(oid or 0) for (oid,) in call.reader.rows(self.suspects, (str(ids),))}


ALL = (
    Source(Host.KIND, hardware.read_host),
    Source(Host.KIND, hardware.of_maintenance, {MOVERS.name: "host_id"}, _STUCK),
    Source(Host.KIND, hardware.of_firewall, {ERRORS.name: "host_id"}, _UNFILTERED),
    Source(Datastore.KIND, hardware.read_datastore),
    Source(Network.KIND, guests.of_network, {LEASES.name: "network_id"}),
    Source(Network.KIND, partial(guests.of_former_defaults, Network, "vnet")),
    Source(SecurityGroup.KIND, partial(guests.of_former_defaults, SecurityGroup, "secgroup")),
    Source(VirtualRouter.KIND, guests.of_gateway, {PLACEMENTS.name: "router_id"}),
    Source(BackupJob.KIND, guests.of_backup_job, {JOB_SCHEDULES.name: "vm"}),
    Source(Hook.KIND, hooks.of_hook, {LOG.name: "hook"}),
    Source(images.Image.KIND, guests.of_image),
    Source(Vm.KIND, guests.of_vm_state, suspects=_FAILED_OR_PENDING),
    Source(Vm.KIND, guests.of_vm_console, suspects=_LISTENING),
    Source(Vm.KIND, guests.of_vm_schedules, {SCHEDULES.name: "vm", FAILURES.name: "vm"}, _MISSED),
)


def conclude(facts: list[Fact]) -> dict[str, list[Affected]]:
    """Check the hosts and datastores in ``facts``, and group all affected objects by problem.

    The keys are the names of the problems that occur, in their declared order. Each list is sorted
    by type and ID.
    """
    hosts = [fact for fact in facts if isinstance(fact, hardware.HostFacts)]
    stores = [fact for fact in facts if isinstance(fact, Datastore)]
    objects = [fact for fact in facts if isinstance(fact, Affected)]
    objects += hardware.judge(hosts, stores)
    by_problem: dict[str, list[Affected]] = {name: [] for name in problems.ALL}
    for affected in sorted(objects, key=lambda affected: (affected.noun, affected.oid)):
        by_problem[affected.problem.name].append(affected)
    return {name: group for name, group in by_problem.items() if group}
