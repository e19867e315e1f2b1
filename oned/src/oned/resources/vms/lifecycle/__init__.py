"""Runs the operations that ``oned.resources.vms.operations`` declares.

A VM has at most one open operation, which waits for one order or is parked after a failure. It has
a placement on each host that may have its domain or files. State, operation, placements, orders,
quotas and log always change in one entry.

declaration       ``Operation``, its ``Kind`` and its steps
run               the VM as an operation sees it
work              builds the work of the common orders, such as a boot
placements        books hosts; ``group_membership`` records them in the VM's group
engine            starts, continues and recovers operations
deployment        puts a VM on a host
takeover          moves an operation off a fenced host
rights            the right that each action needs
store             loads and saves the rows; ``compat`` has the format of level 3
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
