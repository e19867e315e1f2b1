"""Stores how a VM on the hosts differs from the restored database.

While a VM has such a difference, it is locked, and the addresses, ports and images that it uses are
held, so that no other VM gets them.
"""

from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from oned.agent.protocol.records import Stamp
from oned.model import comparison
from oned.model.access.permissions import Lock
from oned.model.calls.draft import UNLOCKED, Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.comparison import Standing
from oned.model.pools import xml
from oned.model.tables.entry import Reader
from oned.resources.vms.history import notices
from oned.resources.vms.lifecycle import restore_guard
from oned.resources.vms.model import Vm
from oned.resources.vms.records.model import VmRecord
from oned.resources.zone.restores import holds, reservations
from oned.resources.zone.restores.reservations import Held
from oned.resources.zone.restores.sightings import Sighting

_MARKER = "a restore of the zone: "


class Kind(StrEnum):
    """The ways in which a VM can differ."""

    LATER = "later"
    """Its record describes it, and the database lacks it or only presumes that it has ended."""
    UNKNOWN = "unknown"
    """A guest or directory without a usable record, of an ended VM, or with another VM's ID."""
    MOVED = "moved"
    """It is on another host or datastore, or was deployed or undeployed."""
    CHANGED = "changed"
    """It is in its place, with another definition or operation."""
    UNREADABLE = "unreadable"
    """Its record cannot be opened."""
    ENDED = "ended"
    """Later data has it as terminated, or all hosts are compared and none has it."""
    MISSING = "missing"
    """It has left its home, and may be where no survey has looked."""


class Difference(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """All that is known of one VM that differs.

    Attributes:
        reasons: clauses about the VM, such as "it has disk 2".
        conflicts: those reasons in which the hosts differ from ``record`` too.
        is_only_operation: all agrees, except that its open operation has gone on.
        record: the newest one, if the database does not know it already.
        newest: the stamp of the newest record or termination, known or not.
        is_terminated: that stamp is of later data in which the VM has ended.
        sightings: one for each host or shared datastore that has something of it.
        strangers: the same for other VMs with its ID, which a lost history has created.
        former_lock: the user's own, which returns when the difference is released.
        standing: what the VM's home has shown, during the restore with the number ``serial``.
    """

    vm: int
    name: str = ""
    kind: Kind
    reasons: tuple[str, ...] = ()
    conflicts: tuple[str, ...] = ()
    is_only_operation: bool = False
    record: VmRecord | None = None
    newest: Stamp | None = None
    is_terminated: bool = False
    sightings: tuple[Sighting, ...] = ()
    strangers: tuple[Sighting, ...] = ()
    held: Held = Held()
    former_lock: Lock | None = None
    standing: Standing = Standing.UNSEEN
    serial: int = 0

    @property
    def is_managed(self) -> bool:
        """Whether this difference concerns a live VM of the database.

        It is False for a VM that only the hosts or a later copy of the database have.
        """
        return self.kind not in (Kind.LATER, Kind.UNKNOWN)

    @property
    def traces(self) -> tuple[Sighting, ...]:
        """All sightings under this ID: those of the VM, and those of other VMs that had the ID."""
        return self.sightings + self.strangers

    @property
    def running_on(self) -> list[str]:
        """The names of the hosts that have an active guest with this ID."""
        return [sighting.source.name for sighting in self.traces if sighting.domain]


ROWS = JsonRows(f"{comparison.PREFIX}DIFFERENCE_", Difference)


def load(reader: Reader, vm_id: int) -> Difference | None:
    return ROWS.get(reader, vm_id)


def ids(reader: Reader) -> list[int]:
    """Return the IDs of all VMs that differ, in ascending order."""
    return sorted(map(int, ROWS.keys(reader)))


def save(draft: Draft, difference: Difference) -> None:
    """Store a difference, and hold the addresses, ports and images of its VM. This is idempotent.

    If the database has the VM, it shows the reasons, and is locked unless it has ended on its
    hosts. A pending VM that has moved is also put on hold.
    """
    oid = difference.vm
    former = ROWS.drafted(draft, difference.vm)
    vm = draft.call.view(Vm, oid) if difference.is_managed else None
    has_ended = difference.kind is Kind.ENDED
    # What the database has booked for a VM needs no hold, unless the VM is about to lose it.
    booked = None if has_ended else vm
    held = reservations.needed(draft.call, difference.record, difference.traces, booked)
    reservations.change(draft, oid, former.held if former else Held(), held)
    own_lock = former.former_lock if former else None
    if vm and not holds.is_locked(vm):
        own_lock = vm.lock
    if vm and (former is None or former.reasons != difference.reasons):
        _mark(draft, draft.edit(Vm, oid), difference, own_lock)
    if vm:
        comparison.set_standing(draft, oid, Standing.ENDED if has_ended else Standing.DIFFERS)
    is_recoverable = (
        difference.kind is Kind.CHANGED and difference.is_only_operation and not own_lock
    )
    restore_guard.RECOVERABLE.put(draft, oid, is_recoverable or None)
    ROWS.put(draft, oid, replace(difference, held=held, former_lock=own_lock))


def _mark(draft: Draft, vm: Vm, difference: Difference, own_lock: Lock | None) -> None:
    """Lock a VM, and show the reasons in its template. A pending VM that has moved is put on hold.

    A VM that has ended gets only the user's ``own_lock``, so that it can be terminated.
    """
    if difference.kind is Kind.ENDED:
        vm.lock = own_lock
        verb = "Listed"
    else:
        if difference.kind is Kind.MOVED:
            holds.keep_from_scheduler(draft, vm)
        holds.hold_vm(draft, vm)
        verb = "Locked"
    reasons = xml.printable("; ".join(difference.reasons))
    message = f"{verb} by {_MARKER}{reasons}. See: onezone reclaim --vm {vm.oid}"
    notices.show(draft, vm, _MARKER, message)


def remove_notice(vm: Vm) -> None:
    """Remove the message about a restore's difference from a VM's template."""
    notices.remove(vm, _MARKER)


def release(draft: Draft, vm_id: int, *, keeps_holds: bool = False) -> None:
    """Delete the difference of a VM that the database is being updated to match.

    The VM gets its former lock back, its holds are released, and its held-back actions for hosts
    may be sent. With ``keeps_holds``, all addresses stay held, and so do the images that its record
    does not name.
    """
    if keeps_holds and (stored := ROWS.drafted(draft, vm_id)) and stored.record:
        unnamed = tuple(oid for oid in stored.held.images if oid not in stored.record.images)
        held = replace(stored.held, images=unnamed)
        reservations.change(draft, vm_id, stored.held, held)
        ROWS.put(draft, vm_id, replace(stored, held=held))
    difference = withdraw(draft, vm_id, keeps_holds=keeps_holds)
    if difference and difference.is_managed and (vm := draft.call.peek(Vm, vm_id)):
        holds.release_orders(draft, vm)


def dismiss(draft: Draft, vm_id: int) -> None:
    """Delete a VM's difference and unlock it, keeping the database's version.

    Addresses and images stay held, and so do the orders to hosts from before the restore.
    """
    withdraw(draft, vm_id, keeps_holds=True)


def withdraw(draft: Draft, vm_id: int, *, keeps_holds: bool = False) -> Difference | None:
    """Delete and return a VM's difference, or return None if it has none.

    The VM gets its former lock back, and counts as confirmed. Its holds are released, except for
    addresses and images if ``keeps_holds`` is set.
    """
    difference = ROWS.drafted(draft, vm_id)
    if difference is None:
        return None
    ROWS.put(draft, vm_id, None)
    restore_guard.RECOVERABLE.put(draft, vm_id, None)
    reservations.change(draft, vm_id, difference.held, Held(), keeps_holds=keeps_holds)
    if difference.is_managed:
        comparison.set_standing(draft, vm_id, Standing.CONFIRMED)
        if draft.call.peek(Vm, vm_id):
            vm = draft.edit(Vm, vm_id)
            remove_notice(vm)
            if holds.is_locked(vm):
                vm.lock = difference.former_lock
    return difference


@UNLOCKED.of(Vm)
def _dismiss_unlocked(draft: Draft, vm: Vm) -> None:
    """Dismiss the difference of a VM that a user unlocks, and warn that this is final."""
    if comparison.standing(draft.call.reader, vm.oid) is Standing.DIFFERS:
        dismiss(draft, vm.oid)
        draft.call.warn(
            f"VM {vm.oid} stays as the restored database has it, and can no longer be reclaimed"
        )
