"""``one.vm.migrate``."""

from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Parameter, Registry, Type, integer
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms import lifecycle
from oned.resources.vms.ha import evacuation
from oned.resources.vms.model import Vm
from oned.resources.vms.operations.migrate import MODES, choose


def register(registry: Registry) -> None:
    registry.write(
        "one.vm.migrate",
        _migrate,
        *(integer("id"), integer("host_id"), Parameter("live", Type.BOOLEAN)),
        Parameter("enforce", Type.BOOLEAN, default=False),
        Parameter("datastore_id", Type.INT, default=-1),
        Parameter("type", Type.INT, default=0),
        Parameter("force", Type.BOOLEAN, default=False),
        rights=("ADMIN VM", "MANAGE HOST"),
        summary="Migrate live, or by checkpoint (0), poweroff (1) or poweroff-hard (2)",
    )


def _migrate(  # noqa: PLR0917
    call: Call,
    oid: int,
    host_id: int,
    live: bool,
    enforce: bool,
    datastore_id: int,
    mode: int,
    force: bool = False,
) -> int:
    """Begin to migrate a VM, or to restart it on the new host if its own is fenced. Return its ID.

    ``enforce`` checks capacity, and a ``datastore_id`` of -1 keeps the datastore. ``mode`` says how
    a guest that does not move live is stopped: checkpoint (0), poweroff (1) or hard poweroff (2).
    ``force`` moves its memory to another CPU vendor or model, and needs ADMIN on VM and host.
    """
    host = call.load(Host, host_id)
    vm = call.load(Vm, oid)
    call.authorize(
        needs(lifecycle.right(call, "migrate"), vm, Vm.KIND), needs(Right.MANAGE, host, Host.KIND)
    )
    if force:
        call.authorize(needs(Right.ADMIN, vm, Vm.KIND), needs(Right.ADMIN, host, Host.KIND))
    if datastore_id != -1:
        call.load_authorized(Datastore, datastore_id, Right.USE)
    if mode not in MODES:
        raise action_error(
            f"The type is {mode}, but must be 0 (save), 1 (poff) or 2 (poff-hard)", attribute="TYPE"
        )
    if evacuation.has_fenced_home(call, vm):
        if force:
            raise action_error("A move cannot be forced while the VM's host is fenced")
        if datastore_id not in (-1, vm.current_history.ds_id):
            raise action_error(
                "A VM cannot change its datastore while its host is fenced",
                attribute="DATASTORE_ID",
            )
        with Draft(call) as draft:
            evacuation.move(draft, draft.update(vm), host, enforce=enforce, by=call.caller.uname)
        return oid
    move = choose(vm, live=live, mode=mode)
    move.host_id = host_id
    move.datastore_id = datastore_id
    move.enforce = enforce
    move.force = force
    with Draft(call) as draft:
        lifecycle.start(draft, draft.edit(Vm, oid), move)
    return oid
