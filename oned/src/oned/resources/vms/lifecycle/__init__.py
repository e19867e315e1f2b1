"""Runs the operations that ``oned.resources.vms.operations`` declares.

A VM has at most one open operation, which waits for one order or is parked after a failure. It has
a placement on each host that may have its domain or files. State, operation, placements, orders,
quotas and log always change in one entry.

declaration  ``Operation``, its ``Kind`` and its steps
run          the VM as an operation sees it; ``placements`` books hosts
engine       starts, continues and recovers operations
takeover     moves them off a fenced host
store        their rows; ``level3`` is the format of release 0.2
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
