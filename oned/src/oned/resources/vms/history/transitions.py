"""Records the transitions of a VM: its history, its log and its errors."""

from oned.model.calls.draft import Draft
from oned.model.calls.failures import dated
from oned.model.common import checks
from oned.model.pools import xml
from oned.model.tables import series
from oned.resources.vms.history import ledger
from oned.resources.vms.history.events import Event
from oned.resources.vms.model import HistoryRecord, Vm


def open_record(draft: Draft, vm: Vm, record: HistoryRecord) -> None:
    """Make ``record`` the VM's current history record, which describes one stay on a host.

    The previous record, if any, is closed and stored with its accounting row, and ``record`` gets
    the next sequence number.
    """
    if former := vm.record:
        former.close(draft.call.now)
        row = series.HISTORY.row(vm.oid, former.seq, former.to_xml())
        draft.put(series.HISTORY.rows, row, is_new=True)
        ledger.close(draft, former)
        record.seq = former.seq + 1
    vm.record = record


def log(draft: Draft, vm: Vm, severity: str, message: str, *events: Event) -> None:
    """Add a line to the VM's log, which is replicated with the change that it describes.

    The ``events`` are stored with it.
    """
    entry = {"TIME": draft.call.now, "SEVERITY": severity, "MESSAGE": message}
    marks = "".join([xml.record("EVENT", event._asdict()) for event in events])
    row = series.LOG.row(vm.oid, draft.new_id(series.LOG.table), xml.record("ENTRY", entry, marks))
    draft.put(series.LOG.rows, row, is_new=True)


def warn(draft: Draft, vm: Vm, *texts: str) -> None:
    """Add the warnings ``texts`` to the call's response, the VM's user template and the VM's
    log.
    """
    draft.call.warn(*texts)
    checks.warn(vm.template, *texts)
    for text in texts:
        log(draft, vm, "W", text)


def explain(draft: Draft, vm: Vm, attribute: str, message: str, *events: Event) -> None:
    """Set ``attribute`` of the user template, such as ERROR, to a dated message, and log it."""
    vm.template.set(attribute, dated(message, draft.call.now))
    log(draft, vm, "E" if attribute == "ERROR" else "W", message, *events)
