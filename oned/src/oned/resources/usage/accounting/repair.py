"""Moves accounting that a wrong clock has dated in the future to the present.

Otherwise a VM that ended would be billed until that date, and one that began would not.
"""

from __future__ import annotations

from oned.fitness.clocks import JUMP_SECONDS, is_future
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import rows, series
from oned.resources.usage.accounting import showback
from oned.resources.vms.history import ledger
from oned.resources.vms.history.ledger import LEDGER
from oned.resources.vms.model import HistoryRecord, Vm

RECORDS_PER_ENTRY = 16

_TIMES = [f"{phase}{edge}time" for phase in ("", "p", "r", "e") for edge in "se"]
_FUTURE = rows.loose(
    LEDGER.name,
    f"SELECT oid FROM json_each('{list(range(ledger.OPEN_SCALE + 1))}') CROSS JOIN vm_accounting"  # noqa: S608
    " WHERE scale = value AND max(stime, etime) > ?1 AND oid > ?2"
    f" AND stime > ?1 - (value < {ledger.OPEN_SCALE}) * (1 << value) ORDER BY oid LIMIT ?3",
)


def repair(call: Call, after: int) -> int | None:
    """Decide one batch of the records beyond a key. Return its last key if more may follow."""
    found = call.reader.rows(*_FUTURE(call.now + JUMP_SECONDS, after, RECORDS_PER_ENTRY))
    keys = [int(key or 0) for (key,) in found]
    with Draft(call) as draft:
        showback.forget_future(draft)
        for key in keys:
            _repair_record(draft, key)
    return keys[-1] if len(keys) == RECORDS_PER_ENTRY else None


def _repair_record(draft: Draft, key: int) -> None:
    now = draft.call.now
    if (row := draft.get(LEDGER, key)) is None:
        return
    if row.etime:
        summary = Vm.parse(row.summary)
        _clamp(summary, summary.current_history, now)
        draft.put(LEDGER, ledger.closed(summary, summary.current_history, row.traffic))
    vm = draft.call.peek(Vm, row.vm)
    if vm and vm.record and series.key(vm.oid, vm.record.seq) == key and not vm.read_only:
        edited = draft.edit(Vm, vm.oid)  # which also writes the row of an open record
        _clamp(edited, edited.current_history, now)


def _clamp(vm: Vm, record: HistoryRecord, now: int) -> None:
    for target, names in ((vm, ("stime", "etime")), (record, _TIMES)):
        for name in names:
            if is_future(getattr(target, name), now):
                setattr(target, name, now)
