"""Builds the transaction that reclaims a VM which differs from a restored database.

It releases the resources of the database's version, and books (allocates) those in the VM's record,
the copy of its definition that its host has. An address, port or persistent image may have passed
from one differing VM to another, even in a circle. Such VMs are reclaimed together: all release
first, and then all book.
"""

from collections.abc import Sequence
from typing import NamedTuple

from oned.model import comparison
from oned.model.audit.records import iso_time
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.common import usage
from oned.resources.vms.capacity import demand
from oned.resources.vms.definition import spec
from oned.resources.vms.history import ledger, transitions
from oned.resources.vms.lifecycle import engine, store
from oned.resources.vms.lifecycle.run import Run
from oned.resources.vms.machine import uuids
from oned.resources.vms.model import Vm
from oned.resources.vms.steps import teardown
from oned.resources.zone.reclaiming import addresses, definition, disks, evidence, places
from oned.resources.zone.reclaiming.intake import Blocked, Intake
from oned.resources.zone.restores import differences, holds
from oned.resources.zone.restores.differences import Difference

TOGETHER_MAX = 16
"""The most VMs in one entry. A longer chain is reclaimed from its other end."""


class Decision(NamedTuple):
    """The result for one VM.

    Attributes:
        lines: what happens, or what is in the way.
        trial: a copy of the call that has the change; None if the VM cannot be reclaimed.
    """

    lines: list[str]
    trial: Call | None = None


def decide(call: Call, difference: Difference, *, is_forced: bool = False) -> Decision:
    """Try to reclaim the VM of ``difference`` in a trial copy of ``call``, which stays unchanged.

    Other differing VMs that hold what it needs are reclaimed with it. ``is_forced`` accepts its
    record even if that disagrees with the host.

    Returns:
        On success, lines that describe the effects, and the trial call with the changes. Otherwise
        lines that say what prevents the reclaim, and no call.
    """
    group = {difference.vm: difference}
    while True:
        trial = call.again()
        try:
            with Draft(trial) as draft:
                lines = _reclaim(draft, list(group.values()), is_forced=is_forced)
        except Failure as failure:
            return Decision([failure.text])
        except Blocked as blocked:
            holders = {oid for obstacle in blocked.obstacles for oid in obstacle.holders}
            loaded = (differences.load(call.reader, oid) for oid in sorted(holders - group.keys()))
            others = {other.vm: other for other in loaded if other}
            if not others:
                is_own = blocked.vm_id == difference.vm
                prefix = "" if is_own else f"it depends on VM {blocked.vm_id}: "
                return Decision([prefix + obstacle.text for obstacle in blocked.obstacles])
            if len(group) + len(others) > TOGETHER_MAX:
                return Decision([f"reclaim VM {min(others)} first"])
            group |= others
        else:
            return Decision(lines, trial)


def _reclaim(draft: Draft, group: Sequence[Difference], *, is_forced: bool) -> list[str]:
    """Reclaim all VMs of ``group`` in ``draft``, and return lines that describe the effects.

    ``is_forced`` applies only to the first. Raises ``Blocked`` if one cannot be reclaimed.
    """
    records = [
        evidence.choose_record(draft.call, member, is_forced=is_forced and member is group[0])
        for member in group
    ]
    for member in group:
        # A guest that differs from its record may use more than is booked for it.
        differences.release(draft, member.vm, keeps_holds=bool(member.record and member.conflicts))
    formers = [
        _release(draft, member.vm, has_ended=record is None)
        for member, record in zip(group, records, strict=True)
    ]
    lines = []
    for member, record, former in zip(group, records, formers, strict=True):
        if record:
            own = _book(Intake(draft, record), member, former)
        else:
            own = ["it ends in the database; nothing is deleted on any host"]
            if former and former.record:
                until = iso_time(former.record.etime or draft.call.now)
                own.append(f"its stay on a host is billed until {until}")
            if former and not member.is_terminated:
                comparison.PRESUMED.put(draft, member.vm, value=True)
                own.append("if it is on a host that the zone lacks, add that, and reclaim again")
        prefix = "" if member is group[0] else f"together with VM {member.vm}: "
        lines += [prefix + line for line in own]
    return lines


def _release(draft: Draft, oid: int, *, has_ended: bool) -> Vm | None:
    """Free the quotas, leases, images and hosts of the database's VM, and drop its operation.

    With ``has_ended``, the VM becomes DONE. No host is contacted. Returns the VM, or None if it is
    missing, or has ended before and stays so.
    """
    stored = draft.call.peek(Vm, oid)
    if stored is None or not stored.lifecycle_state.exists:
        return None if has_ended else stored
    vm = draft.edit(Vm, oid)
    usage.refund(draft, vm.uid, vm.gid, demand.usage(draft.call, vm))
    with store.editing(draft, vm) as run:
        if run.open:
            engine.abandon_interrupted(run)
            engine.operation_of(run).abandon(run)
        run.open = None
        if has_ended:
            _end(run)
        else:
            spec.release(draft, vm, damaged=False)
        run.book([])
        run.orders.clear()
    draft.delete(uuids.UUIDS, oid)
    return vm


def _end(run: Run) -> None:
    """Mark the VM of ``run`` as DONE, release all its resources, and note that in its log."""
    vm = run.vm
    if vm.record and (end := ledger.accounted_end(run.draft, vm.record)):
        vm.record.close(end)
    teardown.set_saving(vm, "NO")  # Its termination has saved the persistent disks.
    vm.state, vm.lcm_state = teardown.end_vm(run).value
    run.log("I", f"reclaimed by {run.call.caller.uname} as terminated; new state is DONE")


def _book(intake: Intake, difference: Difference, former: Vm | None) -> list[str]:
    """Store the record's VM with all its resources, and return lines that describe the result.

    ``former`` is the database's version, already released. Raises ``Blocked`` if there are
    obstacles.
    """
    vm = intake.vm
    intake.check_accounts()
    comparison.PRESUMED.put(intake.draft, vm.oid, None)
    differences.remove_notice(vm)
    if holds.is_locked(vm):  # The record is from a database that was restored itself.
        vm.lock = None
    placements = places.locate(intake)
    disks.book(intake)
    addresses.book(intake)
    intake.check()
    definition.book(intake, former)
    places.book(intake, placements, difference.sightings)
    intake.check()
    addresses.compare(intake)
    for note in intake.notes:
        transitions.log(intake.draft, vm, "W", f"reclaimed: {note}")
    state = vm.lifecycle_state
    where = f" on {vm.current_history.hostname}" if state.is_on_host else ""
    return [f"it becomes {state.name}{where}, owned by {vm.uname}", *intake.notes]
