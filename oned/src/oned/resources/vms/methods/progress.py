"""Shows a VM's open operation and orders, its requests to hosts, with their last known progress."""

import json

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.registry import Registry, Where, integer
from oned.model.common import verbs
from oned.model.observed import Progress
from oned.model.pools import xml
from oned.model.tables.orders import OpenOrder
from oned.resources.vms.lifecycle import Role, Run, store
from oned.resources.vms.lifecycle.run import RETIRE
from oned.resources.vms.model import Vm


def register(registry: Registry) -> None:
    """Register ``one.vm.orders`` and ``one.vm.operations``."""
    for noun, handler in (("orders", _orders), ("operations", _operations)):
        registry.read(
            f"one.vm.{noun}",
            handler,
            integer("id"),
            where=Where.LEADER,
            rights=verbs.needed(Right.USE, Vm.KIND),
            summary=f"The open {noun} of a virtual machine, as XML (not in OpenNebula)",
        )


def _load(call: Call, oid: int) -> Run:
    """Load a VM with its operation, placements and orders, if the caller may use it."""
    return store.load(Draft(call), call.load_authorized(Vm, oid, Right.USE, lock=False))


def _orders(call: Call, oid: int) -> str:
    """Handle ``one.vm.orders``: return the VM's open orders as XML."""
    run = _load(call, oid)
    return f"<ORDERS>{''.join(_order(run, row) for row in run.orders.values())}</ORDERS>"


def _operations(call: Call, oid: int) -> str:
    """Handle ``one.vm.operations``: return the open operation and clean-ups on old hosts as XML."""
    run = _load(call, oid)
    shown = []
    if current := run.open:
        shown.append(
            _operation(
                run,
                run.awaited,
                id=current.id,
                kind=current.kind,
                step=current.step,
                since=current.since,
                user=current.uname,
            )
        )
    for retired in (placement for placement in run.placements if placement.role == Role.RETIRED):
        row = run.orders.get(retired.host_id)
        step = json.loads(retired.remaining)[0]["action"]
        since = row.since if row else run.vm.current_history.stime
        shown.append(_operation(run, row, id=0, kind=RETIRE, step=step, since=since, user=""))
    return f"<OPERATIONS>{''.join(shown)}</OPERATIONS>"


def _operation(run: Run, row: OpenOrder | None, **fields: object) -> str:
    """Return the XML of an OPERATION element with ``fields`` and the order ``row``.

    Its FAILED is 1 if ``row`` is None, because an open operation without an order has failed.
    """
    fields["failed"] = int(row is None)
    return xml.record("OPERATION", fields, _order(run, row) if row else "")


def _order(run: Run, row: OpenOrder) -> str:
    """Return an ORDER element with the order's progress, and a command for the user to try next."""
    progress = run.call.reader.observed.orders.get(row.order["id"], Progress())
    action = row.order["work"]["action"]
    if progress.is_unreachable and row.host_id >= 0:
        advice = f"onehost show {row.host_id}"
    elif action == "shutdown" and run.current.kind in ("poweroff", "terminate", "undeploy"):
        advice = f"onevm {run.current.kind} --hard {row.oid}"
    else:
        advice = f"onevm log {row.oid}"
    fields = {
        "ID": row.order["id"],
        "ACTION": action,
        "HOST": row.target.host,
        "SINCE": row.since,
        "ATTEMPTS": progress.attempts,
        "OUTPUT": xml.printable(progress.output),
        "NEXT": advice,
    }
    return xml.record("ORDER", fields)
