"""Loads and saves a ``Run``: the rows of a VM's operation, placements and orders."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager

from oned.model.calls.draft import Draft
from oned.model.tables import orders
from oned.model.tables.orders import OpenOrder
from oned.model.tables.table import Table
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Role
from oned.resources.vms.lifecycle.run import OpenOperation, Run
from oned.resources.vms.model import Vm

OPERATIONS = Table("operations", OpenOperation, has_counter=True, shared=False)


def load(draft: Draft, vm: Vm) -> Run:
    """Return a ``Run`` with the VM's rows."""
    run = Run(draft, vm)
    if vm.record is None:
        return run
    run.placements = draft.find(PLACEMENTS, vm=vm.oid)
    for host_id, name in _order_names(run).items():
        if row := draft.get(orders.ROWS, name):
            run.orders[host_id] = OpenOrder.parse(row.body)._replace(host_id=host_id)
    run.open = draft.get(OPERATIONS, vm.oid)
    return run


def editing(draft: Draft, vm: Vm) -> AbstractContextManager[Run]:
    """Load a VM's rows, and save them when the block ends."""
    return saving(load(draft, vm))


@contextmanager
def saving(run: Run) -> Iterator[Run]:
    """Save the changes that the block makes to a VM's operation, placements and orders."""
    draft = run.draft
    vm = run.vm
    had_operation = run.open is not None
    placements = run.placements
    before = _named_orders(run)
    yield run
    after = _named_orders(run)
    for name in sorted(before.keys() - after.keys()):
        draft.delete(orders.ROWS, name)
    for name, order in after.items():
        if order != before.get(name):
            draft.put(orders.ROWS, order.row(name))
    for placement in placements:
        if placement not in run.placements:
            draft.delete(PLACEMENTS, vm.oid, placement.epoch)
    stored = draft.find(PLACEMENTS, vm=vm.oid) if placements else ()
    for placement in run.placements:
        if placement not in stored:
            draft.put(PLACEMENTS, placement)
    if run.open:
        draft.put(OPERATIONS, run.open)
    elif had_operation:
        draft.delete(OPERATIONS, vm.oid)


def _order_names(run: Run) -> dict[int, str]:
    """Return the key of the VM's order row for each host with a placement, by host ID.

    For VM 3 that is ``vm-3`` on its current host, and ``vm-3@7`` on another host with the ID 7.
    """
    name = orders.name(Vm.KIND.root, run.vm.oid)
    names = {each.host_id: f"{name}@{each.host_id}" for each in run.placements}
    return names | {each.host_id: name for each in run.placements if each.role == Role.HOME}


def _named_orders(run: Run) -> dict[str, OpenOrder]:
    """Return the VM's open orders by the keys of their rows."""
    names = _order_names(run)
    return {names[host_id]: order for host_id, order in run.orders.items()}
