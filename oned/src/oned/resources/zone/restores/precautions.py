"""Makes the first change after a restore, so that the zone can start without harming its VMs.

It holds back the backup's orders (stored actions for hosts), and opens the comparison of the
database with the hosts. A ``Future`` has what later copies of the database show.
"""

from dataclasses import dataclass, field

from oned.model import activation, comparison
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.comparison import Standing
from oned.model.tables import attributes, counters, orders, rows
from oned.model.tables.entry import Reader, Statement
from oned.model.tables.orders import OpenOrder
from oned.model.vm_states import State
from oned.resources.backups import chains
from oned.resources.federation import keys, promotion
from oned.resources.hosts import fences
from oned.resources.hosts.model import Host
from oned.resources.images import Image
from oned.resources.reactions.fencing import phases
from oned.resources.vms.lifecycle import store
from oned.resources.vms.lifecycle.declaration import is_idle
from oned.resources.vms.lifecycle.run import INTERPOSED, RETIRE
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import recurrence
from oned.resources.vms.schedules.model import SCHEDULES
from oned.resources.zone.restores import (
    baseline,
    billing,
    differences,
    former_ids,
    holds,
    reservations,
    sources,
)
from oned.resources.zone.restores.differences import Difference, Kind
from oned.resources.zone.restores.future import Footprint, Future
from oned.resources.zone.restores.judging import Judge

SKIPPED_IDS = 1000
"""IDs of VMs and images that are left out, for those that no copy of the zone knows about.

They name domains, directories and volumes on the hosts.
"""

_LIVE = rows.loose("vm_pool", "SELECT oid FROM vm_pool WHERE state != ?")


@dataclass(slots=True)
class Findings:
    """How later copies of the database differ from the restored one.

    Attributes:
        has_hosts: without any, there is nothing to differ.
        unknown: VMs that were created later.
        moved: VMs that went to another host or datastore, as they are there.
        ended: VMs that were terminated, as the restored zone has them.
        held: VMs whose open operation does not continue.
        locked: always empty; the comparison with the hosts decides about further locks.
        images: those that are locked for the VMs that differ.
        skipped: VMs with scheduled actions that were overdue.
        changed: VMs that differ in another way.
    """

    has_hosts: bool = False
    unknown: list[Footprint] = field(default_factory=list)
    moved: list[Footprint] = field(default_factory=list)
    ended: list[Footprint] = field(default_factory=list)
    held: list[int] = field(default_factory=list)
    locked: list[int] = field(default_factory=list)
    images: list[int] = field(default_factory=list)
    skipped: list[int] = field(default_factory=list)
    changed: list[Difference] = field(default_factory=list)


def take(draft: Draft, future: Future, *, hold: bool = False) -> Findings:
    """Apply all precautions of a restore, commit ``draft``, and return what they have found.

    This skips overdue scheduled actions, stops treating fenced hosts as off, holds back orders, and
    opens the comparison with the hosts and backup datastores. VMs that differ in ``future`` are
    locked, and their addresses and images reserved. An imported zone that is not active yet needs
    none of that.

    It also raises the ID counters, and makes a federated zone resynchronize. With ``hold``, a
    federation's master waits for an administrator.
    """
    reader = draft.call.reader
    findings = Findings()
    last_ids = dict(future.counters)
    # An imported zone has done nothing on its hosts yet.
    imported = activation.read(reader)
    if not imported or imported.phase is activation.Phase.ACTIVE:
        chains.begin(draft)
        _skip_overdue(draft, findings)
        _invalidate_fences(draft)
        has_evidence = bool(future.vms or future.hosts or comparison.was_restored(reader))
        findings.has_hosts = has_evidence or bool(_ids(reader, Host.KIND.table))
    if findings.has_hosts:
        former_ids.remember(draft)
        held = _hold_orders(draft)
        _open_comparison(draft, future)
        _take_lost_changes(draft, future, findings)
        findings.held = sorted({row.oid for row in held if holds.is_held(draft, row)})
        for table in (Vm.KIND.table, Image.KIND.table):
            known = max(last_ids.get(table, -1), counters.last_oid(reader, table))
            last_ids[table] = min(known + SKIPPED_IDS, counters.OID_MAX)
        marker = attributes.Attribute(holds.RESTORED, str(last_ids[Vm.KIND.table]))
        draft.put(attributes.ROWS, marker)
    raised: list[Statement] = [counters.raise_to(*counter) for counter in sorted(last_ids.items())]
    for table, oid in last_ids.items():  # A running leader counts in memory.
        if (allocated := draft.call.ids.get(table, reader.last_id(table))) is not None:
            draft.call.ids[table] = max(allocated, oid)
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
    return findings


def note_move(draft: Draft) -> None:
    """Prepare for a database that has only moved to be outdated after all, and commit ``draft``.

    This remembers the IDs that were assigned so far. A federated zone also resynchronizes, because
    only the other zones know whether it lacks shared rows.
    """
    former_ids.remember(draft)
    draft.call.replicates = True
    draft.commit(*promotion.after_restore(draft.call.reader, draft.call.fresh, {}))


def _open_comparison(draft: Draft, future: Future) -> None:
    """Store the restored point, await all hosts, and mark the live VMs as not seen yet.

    VMs on dummy hosts, and those that already differ, are not marked.
    """
    reader = draft.call.reader
    baseline.begin(draft, future.point, future.known)
    billing.begin(draft, future.time)
    if sources.begin(draft, future.hosts):
        hosts = sources.host_outlines(reader).values()
        simulated = {oid for host in hosts if host.vm_mad == orders.DUMMY for oid in host.vms}
        listed = {
            oid for oid, standing in comparison.unconfirmed(reader) if not standing.is_undecided
        }
        for oid in sorted(_live(reader) - simulated - listed):
            comparison.set_standing(draft, oid, Standing.UNSEEN)


def _take_lost_changes(draft: Draft, future: Future, findings: Findings) -> None:
    """Store the differences that later copies show, and add all stored ones to ``findings``.

    Storing a difference locks its VM unless that has ended, and reserves its addresses, ports and
    images.
    """
    call = draft.call
    judge = Judge(draft, future.ends)
    stored = set(differences.ids(call.reader))
    oids = future.evidence.keys() - (future.ended - _live(call.reader) - stored)
    for oid in sorted(oids):
        judge.add_lost_changes(future.evidence[oid])
    images: set[int] = set()
    for oid in sorted(oids | stored):
        if difference := differences.ROWS.drafted(draft, oid):
            _report(call, difference, findings)
            images.update(difference.held.images)
            for host_id, port in difference.held.ports:
                reservations.hold_port(draft, host_id, port, oid, future.ended)
    findings.images = sorted(images)


def _report(call: Call, difference: Difference, findings: Findings) -> None:
    """Add a difference to the list in ``findings`` that matches its kind."""
    kind = difference.kind
    record = difference.record
    if record and kind in (Kind.LATER, Kind.MOVED):
        (findings.unknown if kind is Kind.LATER else findings.moved).append(
            Footprint.of(record.vm())
        )
    elif kind is Kind.ENDED and (vm := call.peek(Vm, difference.vm)):
        findings.ended.append(Footprint.of(vm))
    else:
        findings.changed.append(difference)


def _hold_orders(draft: Draft) -> list[OpenOrder]:
    """Hold back the open orders of VM operations that could do harm, and return them.

    The next step of an operation that ended long ago could stop a guest or delete its disks. Other
    orders are safe: an image's operation has one step, whose result the host's journal repeats, an
    order to power a host off expires, and a clean-up waits for its VM's comparison.
    """
    held = []
    for row in (OpenOrder.parse(stored.body) for stored in draft.find(orders.ROWS)):
        is_step = row.kind == Vm.KIND.root and row.purpose != RETIRE
        if is_step and (row.purpose == INTERPOSED or not _is_harmless(draft, row.oid)):
            holds.hold_order(draft, row)
            held.append(row)
    return held


def _is_harmless(draft: Draft, oid: int) -> bool:
    """Return True if a VM has no operation, a first boot, or a hidden one such as an inspection.

    None of these destroys anything.
    """
    run = store.load(draft, draft.call.view(Vm, oid))
    return is_idle(run) or run.current.kind == "deploy"


def _skip_overdue(draft: Draft, findings: Findings) -> None:
    """Skip overdue scheduled actions, and list their VMs in ``findings``.

    They may have run or been withdrawn since the backup.
    """
    now = draft.call.now
    overdue = [it for it in SCHEDULES.find(draft.call.reader) if it.is_pending and it.time <= now]
    for action in overdue:
        skipped = recurrence.after_run(action, now)
        draft.put(SCHEDULES, skipped._replace(message="Skipped: it was due before a restore"))
    findings.skipped = sorted({action.vm for action in overdue})


def _invalidate_fences(draft: Draft) -> None:
    """Stop treating the fenced hosts as powered off, and begin their return to service.

    A host that was off at the time of the backup may be running guests again.
    """
    for row in fences.FENCES.find(draft.call.reader):
        fence = fences.parse(row.body)
        phases.begin_return(draft, draft.call.view(Host, fence.host_id), fence)
        fences.save(draft, fence)


def _ids(reader: Reader, table: str) -> set[int]:
    """Return the IDs of all rows in a pool's table."""
    query = rows.loose(table, f"SELECT oid FROM {table}")  # noqa: S608
    return {int(oid or 0) for (oid,) in reader.rows(*query())}


def _live(reader: Reader) -> set[int]:
    """Return the IDs of all VMs that are not DONE."""
    vm_rows = reader.rows(*_LIVE(State.DONE.value[0]))
    return {int(oid or 0) for (oid,) in vm_rows}
