"""Requests, stores and applies plans, which balance or pack the hosts of a cluster.

A cluster has at most one plan, whose *plan actions* are live migrations. A plan goes from REQUESTED
through READY and APPLYING to DONE or ERROR. An action changes its state in the log entry that
begins its migration, so a new leader neither skips nor repeats it.
"""

from collections.abc import Sequence

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer
from oned.model.pools import xml
from oned.model.vm_states import State
from oned.resources.clusters import Cluster
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.settings import cluster_plans
from oned.resources.settings.cluster_plans import (
    ACTIONS,
    APPLYING,
    DONE,
    ERROR,
    PLANS,
    READY,
    REQUESTED,
    Action,
    Plan,
)
from oned.resources.vms import affinity, lifecycle
from oned.resources.vms.capacity.dedicated import booking
from oned.resources.vms.history import transitions
from oned.resources.vms.model import Vm
from oned.resources.vms.operations.live_migrate import LiveMigrate
from oned.resources.vms.scheduler import rescheduling
from oned.resources.vms.scheduler.offers import stored_ids
from oned.resources.vms.steps.migration.tables import ROUTES

_NOT_READY = {
    None: "Plan is not ready: there is none. Optimizing creates one if a migration would help",
    REQUESTED: "Plan is not ready: it is still being computed",
    APPLYING: "Plan is already applying",
    DONE: "Plan is already done",
    ERROR: "Plan is in error state",
}


def register(registry: Registry) -> None:
    """Register ``one.cluster.optimize``, ``planexecute`` and ``plandelete``."""
    for verb, handler, summary in (
        ("optimize", _optimize, "Request a plan that balances or packs a cluster's VMs"),
        ("planexecute", _execute, "Start the live migrations of a cluster's plan"),
        ("plandelete", _delete, "Delete a cluster's plan; open migrations continue"),
    ):
        name = f"one.cluster.{verb}"
        registry.write(name, handler, integer("id"), rights=("ADMIN CLUSTER",), summary=summary)


def _state(call: Call, oid: int) -> int | None:
    """Return the state of the plan of cluster ``oid``, or None if it has no plan."""
    plan = PLANS.get(call.reader, oid)
    return plan.state if plan else None


def _optimize(call: Call, oid: int) -> int:
    """Request a new plan for a cluster, and return the cluster's ID.

    Refuse while one is applied.
    """
    call.load_authorized(Cluster, oid, Right.ADMIN)
    if _state(call, oid) == APPLYING:
        raise action_error("Can't optimize cluster. A previous plan is currently being applied.")
    request(call, oid)
    return oid


def _execute(call: Call, oid: int) -> int:
    """Set a cluster's plan to APPLYING, and return the cluster's ID. Refuse unless it is READY."""
    call.load_authorized(Cluster, oid, Right.ADMIN)
    if (state := _state(call, oid)) != READY:
        raise action_error(_NOT_READY[state])
    with Draft(call) as draft:
        draft.put(PLANS, Plan(oid, APPLYING))
    return oid


def _delete(call: Call, oid: int) -> int:
    """Delete a cluster's plan, and return the cluster's ID. Refuse if there is none."""
    call.load_authorized(Cluster, oid, Right.ADMIN)
    if _state(call, oid) is None:
        raise action_error(f"Plan for cluster {oid} does not exist")
    with Draft(call) as draft:
        cluster_plans.delete(draft, oid)
    return oid


def automated(call: Call) -> list[int]:
    """List the clusters that are optimized periodically."""
    clusters = Cluster.load_all(call.reader, stored_ids(call, Cluster.KIND))
    return [it.oid for it in clusters if cluster_plans.settings(it.template).automation != "manual"]


def request(call: Call, oid: int) -> None:
    """Replace a cluster's plan with a request for a new one, unless it is being applied.

    With fewer than two hosts, the old plan is only deleted.
    """
    if _state(call, oid) != APPLYING:
        with Draft(call) as draft:
            cluster_plans.delete(draft, oid)
            if len(draft.edit(Cluster, oid).hosts) > 1:
                draft.put(PLANS, Plan(oid, REQUESTED))


def store(call: Call, oid: int, actions: Sequence[Action]) -> None:
    """Store the computed actions of a cluster's plan, if it is still REQUESTED.

    The plan becomes READY, or APPLYING with full automation. Without actions, it is deleted.
    """
    if _state(call, oid) == REQUESTED:
        automation = cluster_plans.settings(call.load(Cluster, oid).template).automation
        with Draft(call) as draft:
            for action in actions:
                draft.put(ACTIONS, action)
            if actions:
                draft.put(PLANS, Plan(oid, APPLYING if automation == "full" else READY))
            else:
                draft.delete(PLANS, oid)


def next_action(call: Call, oid: int) -> Action | None:
    """Return an action of a cluster's plan that may start within the migration limits, or None."""
    actions = ACTIONS.find(call.reader, cluster_id=oid)
    busy = rescheduling.busy_hosts(call)
    running = sum(it.state == APPLYING for it in actions)
    if _state(call, oid) != APPLYING or running >= call.config.scheduler.max_per_cluster:
        return None
    waiting = (it for it in actions if it.state == READY)
    return next((it for it in waiting if busy.isdisjoint((it.source_id, it.host_id))), None)


def load_movable(call: Call, oid: int, host_id: int) -> Vm:
    """Load and return VM ``oid``, if a plan may migrate it away from host ``host_id``.

    Raise ``Failure`` if it is not RUNNING there, is locked, has RESCHED set, or has dedicated
    hardware.
    """
    vm = call.load(Vm, oid)
    if vm.lifecycle_state is not State.RUNNING or vm.current_history.hid != host_id:
        raise action_error(f"The VM is no longer RUNNING on host {host_id}")
    if vm.lock or vm.resched or booking.is_needed(vm):
        raise action_error("The VM is locked, is being rescheduled, or has dedicated hardware")
    return vm


def target(call: Call, action: Action) -> Host:
    """Load an action's target host. Raise ``Failure`` unless it is monitored and in the cluster."""
    host = call.load(Host, action.host_id)
    if (host.state, host.cluster_id) != (MONITORED, action.cluster_id):
        raise action_error("The host is no longer monitored, or has left the cluster")
    return host


def migrate(draft: Draft, oid: int, host_id: int) -> None:
    """Add the start of a live migration of VM ``oid`` to host ``host_id`` to the transaction
    ``draft``.

    Raise ``Failure`` if the migration is refused, as when the host lacks capacity.
    """
    move = LiveMigrate(host_id=host_id, enforce=True)
    lifecycle.start(draft, draft.edit(Vm, oid), move, cause="migrate by the cluster's plan")


def _is_due(call: Call, action: Action) -> bool:
    """Return True if the stored action is unchanged, and its plan is being applied."""
    stored = ACTIONS.get(call.reader, action.cluster_id, action.id)
    return stored == action and _state(call, action.cluster_id) == APPLYING


def start(call: Call, action: Action) -> None:
    """Begin an action's migration and mark it APPLYING, or raise a ``Failure``.

    Does nothing if the action has changed, or its plan is no longer being applied.
    """
    if _is_due(call, action):
        vm = load_movable(call, action.vm, action.source_id)
        affinity.check(call, vm, target(call, action).oid, moves=True)
        with Draft(call) as draft:
            migrate(draft, vm.oid, action.host_id)
            draft.put(ACTIONS, action._replace(state=APPLYING, started=call.now))


def skip(call: Call, action: Action, reason: str) -> None:
    """Set an action's state to ERROR without migrating, and write ``reason`` to its VM's log.

    Does nothing if the action has changed, or its plan is no longer being applied.
    """
    if _is_due(call, action):
        with Draft(call) as draft:
            draft.put(ACTIONS, action._replace(state=ERROR, started=call.now))
            if vm := Vm.load(call.reader, action.vm):
                message = f"Planned migration to host {action.host_id} skipped: {reason}"
                transitions.log(draft, draft.update(vm), "W", xml.printable(message))


def settle(call: Call, oid: int) -> None:
    """Record the results of the finished migrations in the plan of cluster ``oid``, if it is
    APPLYING.

    An action becomes DONE if its VM is on the target host, and otherwise ERROR. Once all have
    ended, the plan becomes DONE, or ERROR if any action failed.
    """
    if _state(call, oid) != APPLYING:
        return
    with Draft(call) as draft:
        for action in draft.find(ACTIONS, cluster_id=oid):
            if action.state == APPLYING and not ROUTES.get(call.reader, action.vm):
                vm = Vm.load(call.reader, action.vm)
                has_moved = vm and vm.record and vm.record.hid == action.host_id
                draft.put(ACTIONS, action._replace(state=DONE if has_moved else ERROR))
        states = {it.state for it in draft.find(ACTIONS, cluster_id=oid)}
        if states <= {DONE, ERROR}:
            draft.put(PLANS, Plan(oid, ERROR if ERROR in states else DONE))
