"""The change that makes a restored zone safe to start, and what it has found."""

from __future__ import annotations

from dataclasses import dataclass, field

from oned.model import activation
from oned.model.calls.draft import Draft
from oned.model.tables import attributes, counters, orders, rows
from oned.model.tables.entry import Reader, Statement
from oned.model.tables.levels import Level
from oned.model.tables.orders import OpenOrder
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.federation import keys, promotion
from oned.resources.hosts import fences
from oned.resources.hosts.model import Host
from oned.resources.hosts.records import LEFTOVERS
from oned.resources.images import Image
from oned.resources.reactions.fencing import phases
from oned.resources.vms import lifecycle
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import store
from oned.resources.vms.lifecycle.declaration import is_idle
from oned.resources.vms.lifecycle.run import INTERPOSED, RETIRE
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import recurrence
from oned.resources.vms.schedules.model import SCHEDULES
from oned.resources.vms.storage import blocklist
from oned.resources.zone.restores import holds, reservations
from oned.resources.zone.restores.future import Footprint, Future

SKIPPED_IDS = 1000
"""IDs of VMs and images that are left out, for those that no copy of the zone knows about.

They name domains, directories and volumes on the hosts.
"""

_LIVE = rows.loose("vm_pool", "SELECT oid FROM vm_pool WHERE state != ?")


@dataclass(slots=True)
class Findings:
    """How the hosts differ from the restored zone.

    Attributes:
        has_hosts: without any, there is nothing to differ.
        unknown: VMs that were created later.
        moved: VMs that went to another host or datastore, as they are there.
        ended: VMs that were terminated, as the restored zone has them.
        held: VMs whose open operation does not continue.
        locked: VMs that a host would have to stop, where they may run legitimately by now.
        images: those that unknown VMs write to, or may read from.
        skipped: VMs with scheduled actions that were overdue.
    """

    has_hosts: bool = False
    unknown: list[Footprint] = field(default_factory=list)
    moved: list[Footprint] = field(default_factory=list)
    ended: list[Footprint] = field(default_factory=list)
    held: list[int] = field(default_factory=list)
    locked: list[int] = field(default_factory=list)
    images: list[int] = field(default_factory=list)
    skipped: list[int] = field(default_factory=list)


def take(draft: Draft, future: Future, *, hold: bool = False) -> Findings:
    """Decide the precautions, and commit ``draft``. For ``hold``, see ``after_restore``."""
    reader, found = draft.call.reader, Findings()
    last_ids = dict(future.counters)
    # An imported zone has done nothing on its hosts yet.
    imported = activation.read(reader)
    if draft.call.has(Level.VMS) and (not imported or imported.phase is activation.Phase.ACTIVE):
        _compare_vms(draft, future, found)
        _lock_images(draft, found)
        _hold_orders(draft, future, found)
        _skip_overdue(draft, found)
        _doubt_fences(draft, found)
        found.has_hosts = bool(found.unknown or _ids(reader, Host.KIND.table))
    if found.has_hosts:
        for table in (Vm.KIND.table, Image.KIND.table):
            known = max(last_ids.get(table, -1), counters.last_oid(reader, table))
            last_ids[table] = min(known + SKIPPED_IDS, counters.OID_MAX)
        marker = attributes.Attribute(holds.RESTORED, str(last_ids[Vm.KIND.table]))
        draft.put(attributes.ROWS, marker)
    raised: list[Statement] = [counters.raise_to(*each) for each in sorted(last_ids.items())]
    draft.call.replicates = True
    federation = promotion.after_restore(
        reader,
        draft.call.fresh,
        last_ids,
        future.block,
        later=future.federation,
        hold=hold,
        own=keys.drafted(draft),
    )
    draft.commit(*raised, *federation)
    return found


def _compare_vms(draft: Draft, future: Future, found: Findings) -> None:
    call = draft.call
    last_id, known = counters.last_oid(call.reader, Vm.KIND.table), _live(call.reader)
    hosts = _ids(call.reader, Host.KIND.table)
    found.ended = [Footprint.of(call.load(Vm, oid)) for oid in sorted(known & future.ended)]
    ended = {each.oid for each in found.ended}
    for oid, later in sorted(future.vms.items()):
        before = Footprint.of(call.load(Vm, oid)) if oid in known else None
        if before is None and oid <= last_id:
            continue
        has_moved = before is not None and later.has_left(before)
        if before is None:
            found.unknown.append(later)
        elif has_moved:
            found.moved.append(later)
            _lock(draft, oid, f"it went to {later.host}, datastore {later.datastore}, afterwards")
        for address in later.addresses:
            if before is None or address not in before.addresses:
                reservations.hold_address(draft, address.network, address.mac, ended)
        if later.port and later.host_id in hosts:
            reservations.hold_port(draft, later.host_id, later.port, oid, ended)


def _lock_images(draft: Draft, found: Findings) -> None:
    for oid in sorted({oid for vm in found.unknown for oid in vm.images}):
        if (image := Image.load(draft.call.reader, oid)) is not None:
            has_clones = draft.call.view(Datastore, image.datastore_id).backend.shares_volumes
            if image.persistent or has_clones:
                holds.hold_image(draft, draft.update(image))
                found.images.append(oid)


def _lock(draft: Draft, oid: int, reason: str) -> None:
    """Starting it where the zone believes it to be could run it twice."""
    vm = draft.edit(Vm, oid)
    if vm.lifecycle_state is State.PENDING:
        lifecycle.start(draft, vm, lifecycle.create("hold"), cause="the zone was restored")
    holds.hold_vm(draft, vm)
    message = f"Locked by a restore of the zone: {reason}. Check the hosts before you unlock it"
    transitions.explain(draft, vm, "ERROR", message)


def _hold_orders(draft: Draft, future: Future, found: Findings) -> None:
    """The next step of an operation that ended long ago could stop a guest or delete its disks.

    Other orders are safe: an image's operation has one step, whose result the host's journal
    repeats, and an order to power a host off expires.
    """
    reader, held = draft.call.reader, set()
    leaving = {each.vm for each in LEFTOVERS.find(reader)}
    for row in (OpenOrder.parse(each.body) for each in orders.ROWS.find(reader)):
        if row.kind != Vm.KIND.root or row.oid in future.ended:
            continue
        if row.purpose == RETIRE:
            leaving.add(row.oid)
        elif row.purpose == INTERPOSED or not _is_harmless(draft, row.oid):
            holds.hold_order(draft, row)
            held.add(row.oid)
    found.held = sorted(held)
    # A former host is still to be cleaned up, and the VM may have returned there.
    for oid in sorted(leaving & _live(reader) - future.vms.keys() - future.ended):
        _lock(draft, oid, "it was being removed from a former host")
        found.locked.append(oid)


def _is_harmless(draft: Draft, oid: int) -> bool:
    """A first boot destroys nothing. Nor does a hidden operation, such as an inspection."""
    run = store.load(draft, draft.call.view(Vm, oid))
    return is_idle(run) or run.current.kind == "deploy"


def _skip_overdue(draft: Draft, found: Findings) -> None:
    """Skip overdue scheduled actions: they may have run or been withdrawn since the backup."""
    now = draft.call.now
    overdue = [it for it in SCHEDULES.find(draft.call.reader) if it.is_pending and it.time <= now]
    for action in overdue:
        skipped = recurrence.after_run(action, now)
        draft.put(SCHEDULES, skipped._replace(message="Skipped: it was due before a restore"))
    found.skipped = sorted({action.vm for action in overdue})


def _doubt_fences(draft: Draft, found: Findings) -> None:
    """A host that was off may run guests again."""
    for row in fences.FENCES.find(draft.call.reader):
        fence = fences.parse(row.body)
        phases.begin_return(draft, draft.call.view(Host, fence.host_id), fence)
        for oid in fence.disconnected:  # they would be restarted, perhaps a second time
            _lock(draft, oid, f"its host {fence.hostname} was on {blocklist.TITLE}")
            found.locked.append(oid)
        fences.save(draft, fence)


def _ids(reader: Reader, table: str) -> set[int]:
    query = rows.loose(table, f"SELECT oid FROM {table}")  # noqa: S608
    return {int(oid or 0) for (oid,) in reader.rows(*query())}


def _live(reader: Reader) -> set[int]:
    found = reader.rows(*_LIVE(State.DONE.value[0]))
    return {int(oid or 0) for (oid,) in found}
