"""Handlers of the API methods that create and change VMs."""

from functools import partial

from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, referenced
from oned.model.calls.registry import (
    WHOLE_REQUEST,
    Parameter,
    Registry,
    Type,
    integer,
    string,
    template,
)
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import acting, sealing, verbs
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms import lifecycle
from oned.resources.vms.definition import allocation
from oned.resources.vms.definition.allocation import RESOURCE
from oned.resources.vms.ha import policy
from oned.resources.vms.lifecycle import deployment, engine, restore_guard, store
from oned.resources.vms.lifecycle.declaration import is_idle
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import networks
from oned.resources.vms.schedules import power
from oned.resources.vms.steps.power import UP
from oned.resources.vms.storage import moves
from oned.template import Template

_FORMER_NAMES = {"shutdown": "terminate", "shutdown-hard": "terminate-hard"}

_RECOVERIES = {
    0: ("failure", "recover"),
    1: ("success", "recover"),
    2: ("retry", "retry"),
    3: ("delete", "delete"),
    4: ("recreate", "delete"),
    5: ("delete-db", "delete"),
}
"""By the code of ``one.vm.recover``: the mode, and its name in oned.conf's VM_*_OPERATIONS."""


def names() -> list[str]:
    """Return the actions of ``one.vm.action``."""
    return sorted(
        {name for operation in lifecycle.KINDS.values() for name in operation.KIND.actions}
    )


def register(registry: Registry) -> None:
    """Register ``one.vm.allocate``, ``action``, ``deploy``, ``recover`` and the common methods.

    The common ones are those of all objects, such as ``update``, ``rename`` and ``chown``.
    """
    registry.write(
        "one.vm.allocate",
        _allocate,
        *(template("template", secret=True), Parameter("hold", Type.BOOLEAN, default=False)),
        rights=verbs.needed(Right.CREATE, Vm.KIND),
        summary="Create a virtual machine",
    )
    registry.write(
        "one.vm.action",
        _action,
        *(string("action"), integer("id")),
        rights=verbs.needed(Right.MANAGE, Vm.KIND),
        summary=f"Act on a virtual machine: {', '.join(names())}",
    )
    registry.write(
        "one.vm.deploy",
        _deploy,
        *(integer("id"), integer("host_id"), Parameter("enforce", Type.BOOLEAN, default=False)),
        Parameter("datastore_id", Type.INT, default=-1),
        Parameter("extra", Type.STRING, default="", most=WHOLE_REQUEST),
        rights=("ADMIN VM", "MANAGE HOST"),
        summary="Start a pending, stopped or undeployed virtual machine on a host",
    )
    registry.write(
        "one.vm.recover",
        _recover,
        *(integer("id"), integer("operation")),
        rights=verbs.needed(Right.ADMIN, Vm.KIND),
        summary="Failure (0), success (1), retry (2), delete (3), recreate (4) or delete-db (5)",
    )
    verbs.register_update(registry, RESOURCE, right=lifecycle.right)
    verbs.register_rename(registry, RESOURCE, right=lifecycle.right)
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, given: TemplateArgument, hold: bool) -> int:
    """Handle ``one.vm.allocate``: create a VM from a template, and return its ID."""
    new = given.accept()
    verbs.check_restricted(call, RESOURCE, new, called="VM Template")
    sealing.check_own(call, Vm.KIND, new, old=Template())
    with acting.as_owner(call, acting.take_owner(call, new)), Draft(call) as draft:
        return allocation.allocate(draft, new, hold=hold).oid


def _action(call: Call, name: str, oid: int) -> int:
    """Handle ``one.vm.action``: begin the named action, and return the VM's ID.

    Overdue scheduled starts and stops that it makes obsolete are skipped.
    """
    with Draft(call) as draft:
        power.follow_user(draft, perform(draft, _FORMER_NAMES.get(name, name), oid), name)
    return oid


def perform(draft: Draft, name: str, oid: int) -> Vm:
    """Authorize and begin an action of ``one.vm.action``, and return the VM.

    Terminating a VM that has ended does nothing. Raises ``Failure`` if the action is unknown or
    refused.
    """
    call = draft.call
    operation = name.removesuffix("-hard")
    vm = call.load_authorized(Vm, oid, lifecycle.right(call, operation))
    kinds = [kind for kind in lifecycle.KINDS.values() if name in kind.KIND.actions]
    if not kinds:
        raise action_error(f'Action "{name}" is not supported', attribute="ACTION")
    if (vm.lifecycle_state, operation) != (State.DONE, "terminate"):
        _start(draft, draft.update(vm), name, *[kind(**kind.KIND.actions[name]) for kind in kinds])
    return vm


def _start(draft: Draft, vm: Vm, action: str, *candidates: lifecycle.Operation) -> None:
    """Begin the first candidate operation that the VM's state allows, or raise ``WrongState``."""
    run = store.load(draft, vm)
    operation = next(
        (candidate for candidate in candidates if engine.may_begin(run, candidate)), None
    )
    if operation is None:
        raise engine.wrong_state(action, vm)
    lifecycle.start(draft, vm, operation, cause=f"{action} by {draft.call.caller.uname}")


def _recover(call: Call, oid: int, code: int) -> int:
    """Handle ``one.vm.recover``, and return the VM's ID.

    ``code`` declares the open operation failed (0) or successful (1), retries it (2), deletes the
    VM (3), recreates it (4), or deletes it only from the database (5).
    """
    if code not in _RECOVERIES:
        raise action_error("Wrong recovery operation code", attribute="OPERATION")
    mode, operation = _RECOVERIES[code]
    action = f"recover --{mode}"
    with Draft(call) as draft:
        vm = restore_guard.load_for_recovery(draft, oid, lifecycle.right(call, operation))
        if operation == "delete":
            _start(draft, vm, action, lifecycle.create(mode))
        elif operation == "retry":
            _retry(draft, vm, action)
        else:
            _give_verdict(draft, vm, action, success=mode == "success")
    return oid


def _retry(draft: Draft, vm: Vm, action: str) -> None:
    """Repeat the current step of the VM's operation, and any failed clean-up on former hosts.

    Raises ``WrongState`` if there is nothing to repeat, unless the VM is RUNNING or UNKNOWN.
    """
    cause = f"{action} by {draft.call.caller.uname}"
    with store.editing(draft, vm) as run, engine.transition(run, cause, check=True):
        if not engine.retry(run) and run.state not in UP:
            raise engine.wrong_state(action, vm)


def _give_verdict(draft: Draft, vm: Vm, action: str, *, success: bool) -> None:
    """Pass ``recover --success`` or ``--failure`` to the VM's open operation.

    Without one, a RUNNING or UNKNOWN VM is inspected, and one in CLONING_FAILURE returns to
    CLONING. Any other raises ``WrongState``.
    """
    cause = f"{action} by {draft.call.caller.uname}"
    if not is_idle(store.load(draft, vm)):
        with store.editing(draft, vm) as run, engine.transition(run, cause):
            engine.recover(run, success=success)
    elif vm.lifecycle_state in UP:
        _start(draft, vm, action, lifecycle.create("inspect"))
    elif vm.lifecycle_state is State.CLONING_FAILURE:
        allocation.submit(draft, vm, State.CLONING, cause=cause)
    else:
        raise engine.wrong_state(action, vm)


def _deploy(call: Call, oid: int, host_id: int, enforce: bool, ds_id: int, extra: str) -> int:  # noqa: PLR0917
    """Handle ``one.vm.deploy``: begin to start a VM on a host, and return the VM's ID.

    ``enforce`` checks capacity, a negative ``ds_id`` chooses a system datastore, and ``extra`` may
    name the networks of automatic NICs.
    """
    with Draft(call) as draft:
        vm = draft.edit(Vm, oid)
        host = call.load(Host, host_id)
        call.authorize(
            needs(lifecycle.right(call, "deploy"), vm, Vm.KIND),
            needs(Right.MANAGE, host, Host.KIND),
        )
        with referenced():
            networks.complete(draft, vm, host.cluster_id, networks.read_connections(extra))
        if ds_id < 0:
            datastore = deployment.default_datastore(
                call, vm, host, partial(policy.is_preferred, call, vm, host)
            )
        else:
            datastore = call.load_authorized(Datastore, ds_id, Right.USE)
        if enforce:
            deployment.check_capacity(vm, host)
            if lack := moves.shortage(call, vm, datastore):
                raise action_error(lack)
        deployment.deploy(draft, vm, host, datastore, by=call.caller.uname)
    return oid
