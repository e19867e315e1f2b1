"""Stores the maintenance of a host: the leader empties it, and may later bring its VMs back.

``one.host.flush`` begins it, and enabling the host ends it. Each such request begins a new
*maintenance round*, in which every VM gets one migration. ``oned.resources.vms.scheduler.emptying``
moves the VMs. The list of the VMs that have left outlasts the maintenance until they are back.
"""

from enum import StrEnum
from typing import NamedTuple

from oned.model.accounts.users import NO_EGID
from oned.model.calls import tasks
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.tasks import Status, Subject
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources.hosts.gateway_placements import PLACEMENTS, Placement
from oned.resources.hosts.model import OFFLINE, Host

ATTRIBUTE = "MAINTENANCE_STATE"
"""Shows the stage in the host's template."""

REASON_LENGTH_MAX = 1000
MERGE_SECONDS = 24 * 3600
"""A flush this soon after the end of a maintenance adds to its list of VMs to bring back."""


class Stage(StrEnum):
    EMPTYING = "EMPTYING"
    EMPTIED = "EMPTIED"
    """All VMs have left. One that an administrator puts there now stays."""
    RETURNING = "RETURNING"
    ENDED = "ENDED"
    """The host is in no maintenance, but the VMs that have left can still be brought back."""


MOVING = (Stage.EMPTYING, Stage.RETURNING)


class Maintenance(NamedTuple):
    """The maintenance of one host.

    Attributes:
        round: the ID of the task of the latest request.
        uid, egid: who made that request, and the group to which their token was limited. The VMs
            move with that user's rights.
        since: when the round began, or its latest migration did, or the maintenance ended.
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
    row = MAINTENANCES.get(call.reader, host_id)
    return row if row and row.stage != Stage.ENDED else None


def can_bring_back(call: Call, host_id: int) -> bool:
    """Return True if the host is in maintenance, or its last one ended without a full return."""
    return MAINTENANCES.get(call.reader, host_id) is not None


def begin(draft: Draft, host: Host, stage: Stage) -> None:
    """Begin a round in the caller's name, and cancel any earlier one. ``draft`` edits ``host``."""
    call = draft.call
    tasks.cancel(draft, Subject.HOST, host.oid)
    last = MAINTENANCES.get(call.reader, host.oid)
    is_stale = last and last.stage == Stage.ENDED and call.now - last.since > MERGE_SECONDS
    if is_stale and stage is not Stage.RETURNING:
        draft.clear(MOVERS, host.oid)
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
        (forget if status is Status.DONE else end)(draft, host)
    else:
        draft.put(MAINTENANCES, row := row._replace(stage=Stage.EMPTIED.value))
        show(host, row)


def end(draft: Draft, host: Host) -> None:
    """End a host's maintenance, but keep its list of VMs. Migrations that have begun continue."""
    call = draft.call
    row = load(call, host.oid)
    if (
        row
        and call.has(Level.SAFE_DEFAULTS)
        and MOVERS.find(call.reader, host_id=host.oid, limit=1)
    ):
        tasks.cancel(draft, Subject.HOST, host.oid)
        draft.put(MAINTENANCES, row._replace(stage=Stage.ENDED.value, since=call.now))
        show(host, None)
    elif row:
        forget(draft, host)


def forget(draft: Draft, host: Host) -> None:
    """End a host's maintenance, if it has one, and delete its list of VMs."""
    if can_bring_back(draft.call, host.oid):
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


def gateways(call: Call, host: Host) -> list[Placement]:
    """Return the gateways that have yet to leave a host; none if it may never confirm that."""
    is_out = host.state == OFFLINE or host.template.get("ERROR")
    return [] if is_out else PLACEMENTS.find(call.reader, host_id=host.oid)


def mover(call: Call, row: Maintenance, vm: int) -> Mover:
    """Return what the current round knows of a VM, whether or not that is stored."""
    stored = MOVERS.get(call.reader, row.host_id, vm)
    if stored and stored.round == row.round:
        return stored
    is_visitor = (not stored or stored.is_visitor) and any(
        not it.is_visitor and load(call, it.host_id) for it in MOVERS.find(call.reader, vm=vm)
    )
    return Mover(row.host_id, vm, int(is_visitor), row.round)


def hold_back(draft: Draft, host_id: int, vm: int) -> None:
    """Keep a VM on its host until the next flush, if that host is being emptied."""
    row = load(draft.call, host_id)
    if row and row.stage == Stage.EMPTYING:
        reason = "It is held back by 'onevm unresched'"
        draft.put(MOVERS, mover(draft.call, row, vm)._replace(is_tried=1, reason=reason))
