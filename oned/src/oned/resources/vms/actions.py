"""The methods that create and change VMs."""

from __future__ import annotations

from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, not_supported
from oned.model.calls.registry import Parameter, Registry, Type, integer, string, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import ownership, sealing, verbs
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms import allocation, deployment, halts, transitions
from oned.resources.vms.allocation import RESOURCE
from oned.resources.vms.lifecycle import Event
from oned.resources.vms.model import Vm
from oned.template import Template

_ACTIONS = (
    *("hold", "release", "poweroff", "poweroff-hard", "resume"),
    *("reboot", "reboot-hard", "terminate", "terminate-hard"),
)
_FORMER_NAMES = {"shutdown": "terminate", "shutdown-hard": "terminate-hard"}
_LATER = ("stop", "suspend", "undeploy", "undeploy-hard", "resched", "unresched")

_RECOVERIES = {
    0: (Event.RECOVER_FAILURE, "recover"),
    1: (Event.RECOVER_SUCCESS, "recover"),
    2: (Event.RETRY, "retry"),
    3: (Event.DELETE, "delete"),
    4: (Event.RECREATE, "delete"),
    5: (Event.DELETE_DB, "delete"),
}
"""With their names in VM_*_OPERATIONS."""


def register(registry: Registry) -> None:
    """Declare them."""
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
        summary=f"Act on a virtual machine: {', '.join(_ACTIONS)}",
    )
    registry.write(
        "one.vm.deploy",
        _deploy,
        *(integer("id"), integer("host_id"), Parameter("enforce", Type.BOOLEAN, default=False)),
        Parameter("datastore_id", Type.INT, default=-1),
        Parameter("extra", Type.STRING, default=""),
        rights=("ADMIN VM", "MANAGE HOST"),
        summary="Start a pending virtual machine on a host",
    )
    registry.write(
        "one.vm.recover",
        _recover,
        *(integer("id"), integer("operation")),
        rights=verbs.needed(Right.ADMIN, Vm.KIND),
        summary="Failure (0), success (1), retry (2), delete (3), recreate (4) or delete-db (5)",
    )
    verbs.register_update(registry, RESOURCE, right=_right)
    verbs.register_rename(registry, RESOURCE, right=_right)
    ownership.register_chmod(registry, RESOURCE)
    ownership.register_chown(registry, RESOURCE)
    ownership.register_lock(registry, RESOURCE)


def _allocate(call: Call, given: TemplateArgument, hold: bool) -> int:
    new = given.accept()
    verbs.check_restricted(call, RESOURCE, new, called="VM Template")
    sealing.check_own(call, Vm.KIND, new, old=Template())
    with Draft(call) as draft:
        return allocation.allocate(draft, new, hold=hold).oid


def _action(call: Call, name: str, oid: int) -> int:
    name = _FORMER_NAMES.get(name, name)
    operation = name.removesuffix("-hard")
    vm = call.load_authorized(Vm, oid, _right(call, operation))
    if name in _LATER:
        raise not_supported(f'Action "{name}"')
    if name not in _ACTIONS:
        raise action_error(f'Action "{name}" is not supported')
    if (vm.lifecycle_state, operation) != (State.DONE, "terminate"):
        _fire(call, vm, Event(name))
    return oid


def _recover(call: Call, oid: int, code: int) -> int:
    if code not in _RECOVERIES:
        raise action_error("Wrong recovery operation code")
    event, operation = _RECOVERIES[code]
    _fire(call, call.load_authorized(Vm, oid, _right(call, operation)), event)
    return oid


def _fire(call: Call, vm: Vm, event: Event) -> None:
    is_awake = vm.lifecycle_state is State.RUNNING and not halts.shown(vm)
    if not transitions.accepts(vm, event) or (event is Event.RESUME and is_awake):
        raise action_error(
            f'Error performing action "{event.value}": This action is not available for state'
            f" {vm.lifecycle_state.name}"
        )
    with Draft(call) as draft:
        cause = f"{event.value} by {call.caller.uname}"
        transitions.fire(draft, draft.edit(Vm, vm.oid), event, cause=cause)


def _deploy(call: Call, oid: int, host_id: int, enforce: bool, ds_id: int, extra: str) -> int:  # noqa: PLR0917
    with Draft(call) as draft:
        vm, host = draft.edit(Vm, oid), call.load(Host, host_id)
        call.authorize(
            needs(_right(call, "deploy"), vm, Vm.KIND), needs(Right.MANAGE, host, Host.KIND)
        )
        if extra.strip():
            raise not_supported("A template for NICs with NETWORK_MODE = auto")
        if ds_id < 0:
            datastore = deployment.default_datastore(call, host)
        else:
            datastore = call.load_authorized(Datastore, ds_id, Right.USE)
        if enforce:
            deployment.check_capacity(vm, host)
        deployment.deploy(draft, vm, host, datastore, by=call.caller.uname)
    return oid


def _right(call: Call, operation: str) -> Right:
    """What an operation needs, by VM_*_OPERATIONS of the user, of its group, or of oned.conf."""
    rights = (Right.ADMIN, Right.MANAGE, Right.USE)
    holders = User.load(call.reader, call.caller.uid), Group.load(call.reader, call.caller.gid)
    configured = call.config.vm_operations
    for lists in (
        *([it.template.get(f"VM_{r.name}_OPERATIONS") for r in rights] for it in holders if it),
        [configured.admin, configured.manage, configured.use],
    ):
        for right, names in zip(rights, lists, strict=True):
            if operation in names.lower().replace(",", " ").split():
                return right
    return Right.MANAGE
