"""Updates the accounting ledger, which has a row for each history record of a VM.

This happens in the log entry of each change of a VM, so no failover can separate the two.
"""

from dataclasses import replace

from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import WRITTEN, Draft
from oned.model.tables import rows, series
from oned.model.tables.levels import Level
from oned.resources.vms.history import ledger, transitions
from oned.resources.vms.history.ledger import LEDGER
from oned.resources.vms.model import HistoryRecord, Vm

_CHOWN = 31
_RESIZE = 35
_RECORDS_PER_ENTRY = 16
_UNACCOUNTED = rows.loose(
    series.HISTORY.table,
    "SELECT body FROM vm_history AS record WHERE oid >= ? AND oid < ?"
    " AND NOT EXISTS (SELECT 1 FROM vm_accounting WHERE oid = record.oid) ORDER BY oid LIMIT ?",
)


@WRITTEN.of(Vm)
def _track(draft: Draft, vm: Vm) -> None:
    """Open, update or close the ledger row of a VM's current history record.

    If the VM's owner or size has changed, it gets a new history record first, unless the current
    one has ended or began in this second.
    """
    call = draft.call
    record = vm.record
    if record is None:
        return
    if record.etime:
        ledger.close(draft, record)
        return
    row = ledger.opened(vm, record)
    stored = draft.get(LEDGER, row.oid)
    if record.stime < call.now:
        former = stored or ledger.opened(call.view(Vm, vm.oid), record)
        if (former.owner, former.size) != (row.owner, row.size):
            _split(draft, vm, _RESIZE if former.owner == row.owner else _CHOWN)
            row = ledger.opened(vm, vm.current_history)
        elif record.retime:  # The last sample may expire long before the record ends.
            row = row._replace(traffic=former.traffic or ledger.traffic(call, record))
    if row != stored:
        draft.put(LEDGER, row)


def _split(draft: Draft, vm: Vm, action: int) -> None:
    """End a VM's history record with ``action`` as the cause, and begin a new one now.

    So a change of owner or size does not apply to the past. An unfinished prolog, running or epilog
    phase continues in the new record.
    """
    call = draft.call
    former = vm.current_history
    record = replace(former, stime=call.now)
    for name in ("pstime", "petime", "rstime", "retime", "estime", "eetime"):
        if getattr(former, name):
            setattr(record, name, call.now)
    former.action = action
    former.uid = call.caller.uid
    former.gid = call.caller.gid
    transitions.open_record(draft, vm, record)


def _add_old_records(draft: Draft, oid: int) -> bool:
    """Add ledger rows for a batch of VM ``oid``'s history records that predate the ledger.

    They get the VM's present owner and size. Returns True if more may remain.
    """
    _track(draft, draft.call.view(Vm, oid))
    keys = series.key(oid, 0), series.key(oid + 1, 0)
    bodies = draft.call.reader.rows(*_UNACCOUNTED(*keys, _RECORDS_PER_ENTRY))
    for (body,) in bodies:
        ledger.close(draft, HistoryRecord.parse(str(body)))
    return len(bodies) == _RECORDS_PER_ENTRY


DATA_MIGRATION = DataMigration("vm-accounting", Level.OPERATIONS, Vm.KIND.rows, _add_old_records)
