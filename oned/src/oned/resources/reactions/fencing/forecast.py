"""Predicts which VMs would restart elsewhere if their host failed now. Changes nothing.

It applies the rules of a real evacuation: those of ``vms.ha.policy``, and then the scheduler's.
Each VM uses up CPU and memory, and counts for affinity rules. Devices, pinned cores, fixed ports
and quotas are checked for each VM alone.

``offers`` has the hosts and datastores that take VMs.
"""

from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import replace
from enum import StrEnum
from typing import NamedTuple

from oned.model import activation, zones
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.slices import OBJECT, Steps
from oned.resources.datastores import Datastore
from oned.resources.hosts import findings
from oned.resources.hosts.model import DISABLED, ERROR, MONITORED, OFFLINE, Host
from oned.resources.reactions.fencing import jobs, phases
from oned.resources.vms.ha import evacuation, policy
from oned.resources.vms.lifecycle import Run, restore_guard, store
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler.departures import Departures, Terms, ordered
from oned.resources.vms.scheduler.offers import Offers

_VM_COST = 4 * OBJECT
_WAITS = "Its policy is to wait for its host"


class Cause(StrEnum):
    """The kinds of reasons why a VM would not restart."""

    POLICY = "policy"
    FENCING = "fencing"
    STORAGE = "storage"
    ZONE = "zone"
    PLACEMENT = "placement"


class Group(StrEnum):
    """What would become of a running VM, the worst first."""

    BLOCKED = "blocked"
    """It should restart, but cannot."""
    UNPROTECTED = "unprotected"
    """Its policy is to wait for its host."""
    RECREATED = "recreated"
    """It would be deployed again from its images, and lose its data."""
    PROTECTED = "protected"


class Outlook(NamedTuple):
    """The prediction for one VM.

    Attributes:
        policy: the HA_POLICY that applies to it.
        obstacles: why it would not restart; empty if it would.
        is_recreated: a restart would deploy it from its images, without its disks' contents.
    """

    name: str
    policy: str
    obstacles: Mapping[Cause, str]
    is_recreated: bool

    @property
    def group(self) -> Group:
        if not self.obstacles:
            return Group.RECREATED if self.is_recreated else Group.PROTECTED
        return Group.UNPROTECTED if Cause.POLICY in self.obstacles else Group.BLOCKED


class HostFailure:
    """One simulated failure of ``host``. ``hosts`` are those of its cluster.

    Attributes:
        without_room: after ``predict``, how many of the running VMs fit on no other host.
    """

    def __init__(self, call: Call, host: Host, hosts: Iterable[Host], offers: Offers) -> None:
        self._call = call = call.again()
        self.without_room = 0
        self._host = host
        self._offers = offers
        self._departures = Departures(offers, host.oid)
        any_method = _fencing_obstacle(host, hosts)
        self._power_obstacle = any_method or _device_obstacle(call, host)
        self._can_blocklist = not any_method and phases.can_blocklist(call, host)
        self._unshared_paths = findings.of_warned(call, host).unshared
        self._zone_obstacle = _zone_obstacle(call)
        # Affined VMs on a failed host do not hold each other back.
        call.assume(replace(host, state=ERROR))

    def predict(self, vm_ids: Iterable[int]) -> Steps[dict[int, Outlook]]:
        """Return, by ID, the outlooks of those VMs that run on the host. Call it only once.

        The VMs that would restart get room first, and the others what is left. The generator yields
        the cost of each step, so that the server can pause.
        """
        outlooks = {}
        vms = []
        for oid in sorted(vm_ids):
            if vm := Vm.load(self._call.reader, oid):
                vms.append(vm)
                if outlook := self.examine(vm):
                    outlooks[oid] = outlook
            yield _VM_COST
        running = [vm for vm in (yield from ordered(self._call, vms)) if vm.oid in outlooks]
        waiting = {oid for oid, outlook in outlooks.items() if outlook.obstacles}
        for vm in sorted(running, key=lambda vm: vm.oid in waiting):
            outlook = outlooks[vm.oid]
            terms = _terms(outlooks, skipped=() if vm.oid in waiting else waiting)
            try:
                yield from self._departures.place(self._call, vm, terms)
            except Failure as failure:
                obstacles = {Cause.PLACEMENT: f"No other host can take it. {failure.reason}"}
                outlooks[vm.oid] = outlook._replace(obstacles=outlook.obstacles or obstacles)
                self.without_room += 1
            yield _VM_COST + len(self._offers.hosts)
        return outlooks

    def examine(self, vm: Vm) -> Outlook | None:
        """Return a VM's outlook if another host fits it, or None unless it runs on the host."""
        run = store.load(Draft(self._call), vm)
        if not policy.is_active(run) or vm.current_history.hid != self._host.oid:
            return None
        obstacles = {cause: reason for cause, reason in self._obstacles(run) if reason}
        if is_recreated := Cause.STORAGE in obstacles and policy.may_recreate(run):
            del obstacles[Cause.STORAGE]
        return Outlook(vm.name, policy.of(self._call, vm), obstacles, is_recreated)

    def _obstacles(self, run: Run) -> Iterator[tuple[Cause, str]]:
        """Yield what keeps a running VM from leaving the host. An empty reason is no obstacle."""
        call = self._call
        vm = run.vm
        if not policy.needs_host(run):
            yield Cause.POLICY, _WAITS
        is_blocked = self._can_blocklist and policy.accepts_blocklist(call, vm)
        if self._power_obstacle and not (is_blocked or evacuation.has_fenced_home(call, vm)):
            yield Cause.FENCING, self._power_obstacle
        yield Cause.STORAGE, policy.obstacle(run) or self._unshared(vm)
        yield Cause.ZONE, self._zone_obstacle or restore_guard.objection(call, vm, "restart")

    def _unshared(self, vm: Vm) -> str:
        """Return an obstacle if the host's last check found the VM's datastore unshared, or ""."""
        paths = self._unshared_paths
        store = self._call.peek(Datastore, vm.current_history.ds_id) if paths else None
        if store and store.base_path in paths:
            return f"On its host, datastore {store.name} is other storage than on the other hosts"
        return ""


def _terms(outlooks: Mapping[int, Outlook], skipped: Container[int]) -> Terms:
    """Return the terms on which the VMs with ``outlooks`` restart, except the ``skipped`` ones."""

    def is_recreated(vm: Vm) -> bool:
        return vm.oid in outlooks and outlooks[vm.oid].is_recreated

    def check(vm: Vm) -> None:
        if vm.oid not in outlooks or vm.oid in skipped:
            raise action_error(_WAITS)
        if is_recreated(vm) and vm.lock:
            raise action_error("The scheduler skips it while it is locked")

    return Terms(check, has_failed=True, is_recreated=is_recreated)


def inherited_policy(call: Call, vm: Vm) -> str:
    """Return the HA_POLICY of a VM's cluster, or "" if it is on no host.

    Only the VM's owner and administrators may know it. Others get "".
    """
    if vm.lifecycle_state.is_on_host and (call.caller.is_admin or call.caller.uid == vm.uid):
        return policy.of_cluster(call, vm.current_history.cid)
    return ""


def known_outlook(call: Call, vm: Vm) -> Outlook:
    """Return the outlook that follows from a VM's files and its policy, ignoring all hosts.

    The policy is "" if it is inherited and unknown to the caller.
    """
    known = policy.own(vm) or inherited_policy(call, vm)
    if vm.lifecycle_state.is_on_host:
        run = store.load(Draft(call), vm)
        if reason := policy.obstacle(run):
            is_recreated = bool(known) and policy.may_recreate(run)
            return Outlook(
                vm.name, known, {} if is_recreated else {Cause.STORAGE: reason}, is_recreated
            )
    return Outlook(vm.name, known, {}, is_recreated=False)


def for_owner(call: Call, vm: Vm, outlook: Outlook) -> Outlook:
    """Return an outlook with one general reason for all that only an administrator may know."""
    own = {Cause.POLICY, *known_outlook(call, vm).obstacles}
    obstacles = {cause: reason for cause, reason in outlook.obstacles.items() if cause in own}
    if outlook.obstacles and not obstacles:
        obstacles[Cause.ZONE] = "The zone could not restart it at present. Ask an administrator"
    return outlook._replace(obstacles=obstacles)


def of_new_vm(call: Call, vm: Vm, host: Host, datastore: Datastore) -> Outlook:
    """Return the outlook of a VM that is about to be deployed there, if other hosts have room.

    Only an administrator learns that the host cannot be fenced.
    """
    chosen = policy.own(vm) or policy.of_cluster(call, host.cluster_id)
    is_local = not policy.could_leave(vm, datastore)
    is_persistent = any(disk.get("PERSISTENT") == "YES" for disk in vm.spec.vectors("DISK"))
    is_recreated = is_local and chosen == policy.RECREATE and not is_persistent
    obstacles = {}
    if chosen == policy.NONE:
        obstacles[Cause.POLICY] = _WAITS
    elif call.caller.is_admin and not phases.can_blocklist(call, host):
        obstacles[Cause.FENCING] = _device_obstacle(call, host)
    if is_local and not is_recreated:
        obstacles[Cause.STORAGE] = "Its storage is local to its host"
    reasons = {cause: reason for cause, reason in obstacles.items() if reason}
    return Outlook(vm.name, chosen, reasons, is_recreated)


def _zone_obstacle(call: Call) -> str:
    """Return why the zone restarts no VM at all, or ""."""
    try:
        policy.check_no_takeover(call)
    except Failure as failure:
        return failure.reason
    if activation.phase(call.reader) is not activation.Phase.ACTIVE:
        return "The zone is not active"
    return "The zone is disabled" if zones.is_disabled(call.reader, call.zone_id) else ""


def _fencing_obstacle(host: Host, hosts: Iterable[Host]) -> str:
    """Return why none of ``hosts`` would fence ``host`` by any method, or ""."""
    if host.state == OFFLINE:
        return "Its host is offline, and so is never fenced"
    has_executor = any(
        other.oid != host.oid
        and other.cluster_id == host.cluster_id
        and other.state in (MONITORED, DISABLED)
        and jobs.can_execute(other, host)
        for other in hosts
    )
    return "" if has_executor else "No other host of the cluster is in service to fence its host"


def _device_obstacle(call: Call, host: Host) -> str:
    """Return why a host's fence device cannot be relied on, or ""."""
    if not host.template.get("FENCE_AGENT"):
        return "Its host has no fence device"
    if findings.load(call, host.oid).on_request:
        return "Its host's fence device or login failed the last check. Fix that, and check again"
    return ""
