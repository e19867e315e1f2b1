"""Moves a VM off a fenced host (powered off or cut off), so that its operation can continue.

To the operation this looks like a host that has lost power and its journal: its current step is
ordered again, and finds the volumes as the fenced host left them.

A *leftover* stores the clean-up of a retired placement on a fenced host, without reserving
anything.
"""

import json

from oned.agent.protocol import Work
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.hosts.records import LEFTOVERS, Leftover
from oned.resources.vms.lifecycle import work
from oned.resources.vms.lifecycle.declaration import COPY_SECONDS
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Placement, Role
from oned.resources.vms.lifecycle.run import INTERPOSED, Run

_MIGRATE = 1
"""The ACTION of the history record."""


def move(run: Run, host: Host) -> None:
    """Move the VM's placements from its fenced host to ``host``, and order the takeover there.

    Also open a history record, and store a leftover for the fenced host. The VM must have an open
    operation.
    """
    former = run.active
    home = run.placement(Role.HOME)
    record = run.vm.current_history
    was_running = record.rstime and not record.retime
    works = [run.control("release")]
    datastores = [run.call.view(Datastore, placement.ds_id) for placement in former]
    for placement, datastore in zip(former, datastores, strict=True):
        if not datastore.backend.shares_directories:  # It has no disks, or outdated copies.
            works.append(run.control("delete", Role(placement.role)))
    for datastore in datastores:
        run.place(Role.TARGET, host, datastore)
    for old, new in zip(former, run.placements[-len(former) :], strict=True):
        run.end(old)
        run.revise(new._replace(role=old.role))
    if run.has(Role.TARGET) and (stored := run.placement(Role.TARGET)).is_stored:
        # It will own the volumes next, so its epoch must stay the highest.
        renewed = stored._replace(epoch=run.draft.new_id(PLACEMENTS.name))
        run.book([*(other for other in run.placements if other != stored), renewed])
    remember(run, home, works)
    reason = (record.action, record.uid, record.gid)
    record.action = _MIGRATE
    run.move_in()
    record = run.vm.current_history
    port = run.placement(Role.HOME).port
    record.action, record.uid, record.gid = reason
    if was_running:
        run.stamp("rstime")
    interpose(run, work.take_over(run.call, run.vm, 0 if port == home.port else port, home.epoch))


def interpose(run: Run, wanted: Work) -> None:
    """Order the VM's current host to do the work ``wanted``, in place of its pending order.

    When that has finished, the operation's current step is ordered again.
    """
    run.order(run.placement(Role.HOME), wanted, COPY_SECONDS, INTERPOSED)


def write_off(run: Run, retired: Placement) -> None:
    """Delete a retired placement without waiting for its host, and store its work as a leftover."""
    remember(run, retired, json.loads(retired.remaining))
    run.end(retired)


def remember(run: Run, placement: Placement, works: list[Work]) -> None:
    """Store a leftover with the ``works`` that the placement's host must do if it returns."""
    kept = placement._replace(role=Role.RETIRED.value, port=0, remaining=json.dumps(works))
    run.draft.put(LEFTOVERS, Leftover(placement.host_id, placement.vm, json.dumps(kept)))


def revive(run: Run, leftover: Leftover) -> None:
    """Turn a leftover into a retired placement, and order its work."""
    placement = Placement(*json.loads(leftover.body))
    run.draft.delete(LEFTOVERS, leftover.host_id, leftover.vm)
    run.book(sorted([*run.placements, placement]))
    run.continue_retirement(placement, json.loads(placement.remaining))
