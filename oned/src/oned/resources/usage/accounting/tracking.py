"""Updates the accounting ledger, which has a row for each history record of a VM.

This happens in the log entry of each change of a VM, so no failover can separate the two.
"""

from dataclasses import replace

from oned.model.calls.draft import WRITTEN, Draft
from oned.resources.vms.history import ledger, spans, transitions
from oned.resources.vms.history.ledger import LEDGER
from oned.resources.vms.history.spans import SPANS
from oned.resources.vms.model import Vm

_CHOWN = 31
_RESIZE = 35


@WRITTEN.of(Vm)
def track(draft: Draft, vm: Vm) -> None:
    """Open, update or close the ledger row and the span of a VM's current history record.

    If the VM's owner, size or prices have changed, it gets a new history record first, unless the
    current one has ended or began in this second.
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
    if stored and stored.etime and ledger.is_cut_off(draft, vm):
        return
    span = spans.stay(vm, record)
    figures = draft.get(SPANS, *span[:3]) if call.has(SPANS.level) else span
    if record.stime < call.now:
        former = stored or ledger.opened(call.view(Vm, vm.oid), record)
        is_repriced = figures and figures.items != span.items
        if is_repriced or (former.owner, former.size) != (row.owner, row.size):
            _split(draft, vm, _RESIZE if former.owner == row.owner else _CHOWN)
            row = ledger.opened(vm, vm.current_history)
        elif record.retime:  # The last sample may expire long before the record ends.
            row = row._replace(traffic=former.traffic or ledger.traffic(call, record))
    if row != stored:
        draft.put(LEDGER, row)
    if figures != span or vm.record is not record:
        ledger.store_span(draft, vm, vm.current_history)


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
