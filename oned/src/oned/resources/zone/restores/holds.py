"""Holds back orders, and locks VMs and images, in a zone that was restored from a backup.

An order from the backup may be harmful, because the hosts have changed since.
"""

from oned.model import comparison
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import BY_RESTORE, Lock
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import attributes
from oned.model.tables.entry import Reader
from oned.model.tables.orders import OpenOrder
from oned.model.vm_states import State
from oned.resources.images import Image
from oned.resources.vms import lifecycle
from oned.resources.vms.lifecycle import restore_guard, store
from oned.resources.vms.model import Vm

RESTORED = "RESTORED"
"""The row that a restored zone has, with its last VM ID at that time."""

_USE = 1
_MANAGE = 2


def last_restored_id(reader: Reader) -> int | None:
    """The VM counter right after the last restore; None in a zone that was never restored."""
    body = attributes.read(reader, RESTORED)
    return None if body is None else int(body)


def hold_order(draft: Draft, row: OpenOrder) -> None:
    """Mark an order as held, so that it is not sent.

    That lasts until the VM's record on its host confirms the order, or ``onevm recover`` replaces
    it.
    """
    draft.put(attributes.ROWS, attributes.Attribute(_name(row), str(row.oid)))


def is_held(draft: Draft, row: OpenOrder) -> bool:
    return draft.get(attributes.ROWS, _name(row)) is not None


def release_orders(draft: Draft, vm: Vm) -> None:
    """Remove the holds from all open orders of a VM."""
    for row in store.load(draft, vm).orders.values():
        draft.delete(attributes.ROWS, _name(row))


def is_locked(vm: Vm) -> bool:
    """Whether a restore has locked the VM."""
    return vm.lock is not None and vm.lock.request == BY_RESTORE


def keep_from_scheduler(draft: Draft, vm: Vm) -> None:
    """Put a pending VM on hold: it may be running already."""
    if vm.lifecycle_state is State.PENDING:
        lifecycle.start(draft, vm, lifecycle.create("hold"), cause="the zone was restored")


def hold_vm(draft: Draft, vm: Vm) -> None:
    """Set a restore's lock on ``vm`` in place, replacing any other lock.

    Unlike a user's lock, it also stops the zone's automatic actions on the VM.
    """
    vm.lock = Lock(_USE, ONEADMIN, draft.call.now, BY_RESTORE)


def hold_image(draft: Draft, image: Image) -> None:
    """Lock an image against deletion and changes, and a persistent one also against use."""
    if image.lock is None or image.persistent or image.lock.level > _MANAGE:
        image.lock = Lock(_USE if image.persistent else _MANAGE, ONEADMIN, draft.call.now)


def reason(call: Call, row: OpenOrder) -> str:
    """Say why an order must not be sent now; empty if it may."""
    if row.kind != Vm.KIND.root or last_restored_id(call.reader) is None:
        return ""
    if attributes.read(call.reader, _name(row)) is not None:
        return (
            "Held back: this step began before the zone's restore. If 'onezone reclaim' does not"
            " list the VM, check it on its hosts, then use 'onevm recover'"
        )
    vm = Vm.load(call.reader, row.oid)
    if vm is None or row.order["work"]["action"] == "inspect":
        return ""
    if objection := restore_guard.objection(call, vm, row.purpose):
        return f"Held back: {objection}"
    if is_locked(vm):
        return "Held back until 'onevm unlock': the VM may have moved after the restored point"
    if comparison.holds_orders(call.reader, row.target.host):
        return f"Held back: {comparison.describe_wait([comparison.Source(row.target.host)])}"
    return ""


def _name(row: OpenOrder) -> str:
    """Return the name of the system attribute that marks an order as held."""
    return f"RESTORE_HELD_ORDER_{row.order['id']}"
