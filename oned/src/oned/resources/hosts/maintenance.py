"""Stores the maintenance of a host: the leader empties it, and may later bring its VMs back.

``one.host.flush`` begins it, and enabling the host ends it. Each such request begins a new
*maintenance round*, in which every VM gets one migration. ``oned.resources.vms.scheduler.emptying``
moves the VMs.
"""

from enum import StrEnum
from typing import NamedTuple

from oned.model.accounts.users import NO_EGID
from oned.model.calls import tasks
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.tasks import Status, Subject
from oned.model.tables.table import Table
from oned.resources.hosts.model import Host

ATTRIBUTE = "MAINTENANCE_STATE"
"""Shows the stage in the host's template."""

REASON_LENGTH_MAX = 1000


class Stage(StrEnum):
    EMPTYING = "EMPTYING"
    EMPTIED = "EMPTIED"
    """All VMs have left. One that an administrator puts there now stays."""
    RETURNING = "RETURNING"


class Maintenance(NamedTuple):
    """The maintenance of one host.

    Attributes:
        round: the ID of the task of the latest request.
        uid, egid: who made that request, and the group to which their token was limited. The VMs
            move with that user's rights.
        since: when the round began, or its latest migration did.
    """

    host_id: int
    stage: str
    round: int
    uid: int
    egid: int
    since: int


class Mover(NamedTuple):
    """A VM that the maintenance of a host has tried to move.

    Attributes:
        is_visitor: it came from another host in maintenance, so it is not brought back here.
        round: the round to which the following fields apply.
        is_tried: its migration has begun, or was declined. It gets no other in this round.
        reason: why it does not move.
    """

    host_id: int
    vm: int
    is_visitor: int
    round: int
    is_tried: int = 0
    reason: str = ""


MAINTENANCES = Table("host_maintenances", Maintenance, shared=False)
MOVERS = Table("maintenance_vms", Mover, key=2, indexes=(("vm",),), shared=False)


def load(call: Call, host_id: int) -> Maintenance | None:
    """Return the maintenance of a host, or None if it is in none."""
    return MAINTENANCES.get(call.reader, host_id)


def begin(draft: Draft, host: Host, stage: Stage) -> None:
    """Begin a round in the caller's name, and cancel any earlier one. ``draft`` edits ``host``."""
    call = draft.call
    tasks.cancel(draft, Subject.HOST, host.oid)
    task = None if stage is Stage.EMPTIED else tasks.begin(draft, Subject.HOST, host.oid)
    egid = call.caller.egid if call.caller.restricted else NO_EGID
    row = Maintenance(
        host.oid, stage.value, task.id if task else 0, call.caller.uid, egid, call.now
    )
    draft.put(MAINTENANCES, row)
    show(host, row)


def finish(draft: Draft, row: Maintenance, status: Status, summary: str) -> None:
    """End the task of a round. An emptied host stays in maintenance, and a return ends it."""
    tasks.end(draft, tasks.running(draft, Subject.HOST, row.host_id), status, summary)
    host = draft.edit(Host, row.host_id)
    if row.stage == Stage.RETURNING:
        end(draft, host)
    else:
        draft.put(MAINTENANCES, row := row._replace(stage=Stage.EMPTIED.value))
        show(host, row)


def end(draft: Draft, host: Host) -> None:
    """End a host's maintenance, if it has one. Migrations that have begun continue."""
    if load(draft.call, host.oid):
        tasks.cancel(draft, Subject.HOST, host.oid)
        draft.delete(MAINTENANCES, host.oid)
        draft.clear(MOVERS, host.oid)
        show(host, None)


def show(host: Host, row: Maintenance | None) -> None:
    """Set MAINTENANCE_STATE in the host's template, or remove it if ``row`` is None."""
    if row:
        host.template.set(ATTRIBUTE, row.stage)
    else:
        host.template.remove(ATTRIBUTE)


def mover(call: Call, row: Maintenance, vm: int) -> Mover:
    """Return what the current round knows of a VM, whether or not that is stored."""
    stored = MOVERS.get(call.reader, row.host_id, vm)
    if stored and stored.round == row.round:
        return stored
    is_visitor = stored.is_visitor if stored else bool(MOVERS.find(call.reader, vm=vm, limit=1))
    return Mover(row.host_id, vm, int(is_visitor), row.round)


def hold_back(draft: Draft, host_id: int, vm: int) -> None:
    """Keep a VM on its host until the next flush, if that host is being emptied."""
    row = load(draft.call, host_id)
    if row and row.stage == Stage.EMPTYING:
        reason = "It is held back by 'onevm unresched'"
        draft.put(MOVERS, mover(draft.call, row, vm)._replace(is_tried=1, reason=reason))
