"""Predicts which VMs would restart elsewhere if their host failed now. Changes nothing.

It applies the rules of a real evacuation: those of ``vms.ha.policy``, and then the scheduler's.
Each VM uses up CPU and memory, and counts for affinity rules. Devices, pinned cores, fixed ports
and quotas are checked for each VM alone.

To *fence* a host is to power it off, or to put it on the storage's *blocklist*. ``offers`` has the
hosts and datastores that take VMs.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from enum import StrEnum
from typing import NamedTuple

from oned.model import activation, zones
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.calls.slices import OBJECT, Steps
from oned.resources.hosts import findings
from oned.resources.hosts.model import DISABLED, ERROR, MONITORED, OFFLINE, Host
from oned.resources.reactions.fencing import jobs, phases
from oned.resources.vms.ha import evacuation, policy
from oned.resources.vms.lifecycle import Run, restore_guard, store
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import demands
from oned.resources.vms.scheduler.choice import NoPlacement, choose
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.screening import Screening, requirements

_VM_COST = 4 * OBJECT


class Cause(StrEnum):
    """The kinds of reasons why a VM would not restart."""

    POLICY = "policy"
    FENCING = "fencing"
    STORAGE = "storage"
    ZONE = "zone"
    PLACEMENT = "placement"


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


class HostFailure:
    """One simulated failure of ``host``. ``hosts`` are all hosts of the zone."""

    def __init__(self, call: Call, host: Host, hosts: Iterable[Host], offers: Offers) -> None:
        self._call = call = call.again()
        self._host = host
        self._offers = offers
        self._ranking = offers.ranking.copy()
        self._ranking.put(host.oid, None)
        self._targets: dict[int, int] = {}
        self._screening: Screening | None = None
        any_method = _fencing_obstacle(host, hosts)
        self._power_obstacle = any_method or _device_obstacle(call, host)
        self._can_blocklist = not any_method and phases.can_blocklist(call, host)
        self._zone_obstacle = _zone_obstacle(call)
        # Affined VMs on a failed host do not hold each other back.
        call.assume(replace(host, state=ERROR))

    def predict(self, vm_ids: Iterable[int]) -> Steps[dict[int, Outlook]]:
        """Return, by ID, the outlooks of those VMs that run on the host. Call it only once.

        The generator yields the cost of each step, so that the server can pause.
        """
        outlooks = {}
        movable = []
        for oid in sorted(vm_ids):
            if (vm := Vm.load(self._call.reader, oid)) and (outlook := self.examine(vm)):
                outlooks[oid] = outlook
                if not outlook.obstacles:
                    movable.append(vm)
            yield _VM_COST
        for vm in sorted(movable, key=evacuation.restart_order):
            outlook = outlooks[vm.oid]
            try:
                yield from self._place(vm, is_recreated=outlook.is_recreated)
            except (NoPlacement, Failure) as error:
                reason = error.reason if isinstance(error, Failure) else str(error)
                obstacles = {Cause.PLACEMENT: f"No other host can take it. {reason}"}
                outlooks[vm.oid] = outlook._replace(obstacles=obstacles)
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
            yield Cause.POLICY, "Its policy is to wait for its host"
        is_blocked = self._can_blocklist and policy.accepts_blocklist(call, vm)
        if self._power_obstacle and not (is_blocked or evacuation.has_fenced_home(call, vm)):
            yield Cause.FENCING, self._power_obstacle
        yield Cause.STORAGE, policy.obstacle(run)
        yield Cause.ZONE, self._zone_obstacle or restore_guard.objection(call, vm, "restart")

    def _place(self, vm: Vm, *, is_recreated: bool) -> Steps[None]:
        """Book the best other host for a VM in this simulation.

        Raises ``NoPlacement`` if none fits, or ``Failure`` if its requirements are invalid.
        """
        call = self._call
        screening = self._screening
        if screening is None or screening.wanted != requirements(vm):
            screening = Screening(call, vm, self._offers)
            yield from screening.slices
            self._screening = screening
        request = demands.build_request(call, vm, self._offers, screening, planned=self._targets)
        if not is_recreated:
            stores = [demands.own_datastore(call, vm)]
        elif vm.lock:
            raise NoPlacement("The scheduler skips it while it is locked")
        else:
            stores = demands.datastores(vm, screening, self._offers.datastores.values())
        # As after a real failure, the host needs no room for the VMs that are affined to this one.
        request = request._replace(group_needs=None)
        target = choose(request, screening.ordered(self._ranking), stores).host
        self._targets[vm.oid] = target
        self._ranking.book(target, request.needs)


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
        return "Its host's fence device or login failed the last check"
    return ""
