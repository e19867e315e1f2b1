"""Runs the operations that ``oned.resources.vms.operations`` declares.

An operation, such as a poweroff or a migration, is a sequence of *operation steps*. Each step
stores an order for a host, whose *work* says what to do, and the order's result chooses the next
step. A VM has at most one open operation, which waits for one order or, after a failure, is
*parked* until an administrator recovers it.

A VM has a placement, a row that reserves capacity, on each host that may have its domain or files.
Its current one is its *home*. State, operation, placements, orders, quotas and log always change in
one transaction.

Begin with ``declaration``, and then read ``engine``.

declaration       ``Operation``, its ``Kind`` and its steps
run               ``Run``, through which an operation reads and changes its VM
work              builds the work of the common orders, such as a boot
expectations      limits which data an order may delete
placements        reserves capacity on hosts; ``group_membership`` records them in the VM's group
engine            starts, continues and recovers operations
reporting         marks their starts and ends in the VM's log
deployment        puts a VM on a host
takeover          moves an operation off a fenced host
restore_guard     refuses operations that are unsafe after a restore of the zone
rights            the right that each action needs
store             loads and saves the rows
derived           the placement of a VM that has none stored
"""

from oned.resources.vms.lifecycle.declaration import (
    ABORT,
    COMMIT,
    COPY_SECONDS,
    FAIL,
    KINDS,
    Kind,
    Next,
    Operation,
    Step,
    create,
    step,
)
from oned.resources.vms.lifecycle.engine import accepts, start
from oned.resources.vms.lifecycle.placements import Placement, Role
from oned.resources.vms.lifecycle.rights import right
from oned.resources.vms.lifecycle.run import Run

__all__ = [
    "ABORT",
    "COMMIT",
    "COPY_SECONDS",
    "FAIL",
    "KINDS",
    "Kind",
    "Next",
    "Operation",
    "Placement",
    "Role",
    "Run",
    "Step",
    "accepts",
    "create",
    "right",
    "start",
    "step",
]
