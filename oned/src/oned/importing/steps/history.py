"""A VM's history records, their accounting rows, and its calculated bills."""

from __future__ import annotations

from dataclasses import fields, replace
from typing import Any, NamedTuple

from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.workspace import Workspace
from oned.model.pools import xml
from oned.model.tables import series
from oned.model.vm_states import State
from oned.resources.accounting.showback import IMPORTED, ImportedBill
from oned.resources.vms import ledger
from oned.resources.vms.ledger import LEDGER, Account
from oned.resources.vms.model import HistoryRecord, Vm

_SINCE_7 = {"PLAN_ID": "-2", "ACTION_ID": "-1"}
_FIELDS = [
    (it.name, it.name.upper(), int if it.type == "int" else str) for it in fields(HistoryRecord)
]
_NUMBERS = ("UID", "GID", "STATE", "LCM_STATE", "STIME", "ETIME")
_TEXTS = ("NAME", "UNAME", "GNAME", "DEPLOY_ID")


class _Stay(NamedTuple):
    """A record, with OpenNebula's copy of the VM at that time."""

    record: HistoryRecord
    copy: Element | None


def detach_last(element: Element) -> HistoryRecord | None:
    """Remove the records from a VM's XML, and return the last one."""
    records = [_record(each) for each in element.iterfind("HISTORY_RECORDS/HISTORY")]
    for each in element.findall("HISTORY_RECORDS"):
        element.remove(each)
    return max(records, key=lambda it: it.seq, default=None)


def _record(element: Element) -> HistoryRecord:
    given = _SINCE_7 | bodies.fields(element)
    values: dict[str, Any] = {name: read(given[tag]) for name, tag, read in _FIELDS}
    return HistoryRecord(**values)


def convert(space: Workspace, vm: Vm) -> None:
    """Write the rows of all records. Only the last one of a VM on a host stays open."""
    last, previous = vm.record, None
    for _, seq, body in space.staging.rows("history", vm.oid):
        element = bodies.parse(body, "HISTORY")
        stay = _Stay(replace(_record(element), oid=vm.oid, seq=seq), element.find("VM"))
        if previous:
            _store_former(space, vm, previous, stay.record.stime)
        previous = stay
    if last and (previous is None or previous.record.seq < last.seq):
        if previous:
            _store_former(space, vm, previous, last.stime)
        previous = _Stay(last, None)
    if previous is None:
        return
    vm.record = record = previous.record
    if vm.lifecycle_state.is_on_host:
        record.etime = 0
        space.insert(LEDGER, [ledger.opened(vm, record)])
    else:
        is_done = vm.lifecycle_state is State.DONE
        space.insert(LEDGER, [_closed(vm, previous, vm.etime if is_done else record.retime)])


def _store_former(space: Workspace, vm: Vm, stay: _Stay, until: int) -> None:
    space.insert(LEDGER, [_closed(vm, stay, until)])
    row = series.HISTORY.row(vm.oid, stay.record.seq, stay.record.to_xml())
    space.insert(series.HISTORY.rows, [row])


def _closed(vm: Vm, stay: _Stay, until: int) -> Account:
    record, then, traffic = stay.record, ledger.summarize(vm), ""
    if not record.etime:
        record.close(max(until, record.stime, 1))
    if stay.copy is not None:
        given = bodies.fields(stay.copy)
        then = replace(
            then,
            spec=bodies.template(stay.copy.find("TEMPLATE"), ledger.KEPT),
            template=bodies.template(stay.copy.find("USER_TEMPLATE"), ("LABELS",)),
            **{tag.lower(): int(given[tag]) for tag in _NUMBERS if given.get(tag)},  # type: ignore[arg-type]
            **{tag.lower(): given[tag] for tag in _TEXTS if tag in given},  # type: ignore[arg-type]
        )
        sample = bodies.fields(stay.copy.find("MONITORING"))
        counters = [tag for tag in ("NETRX", "NETTX") if sample.get(tag, "").isdecimal()]
        traffic = "".join(f"<{tag}>{sample[tag]}</{tag}>" for tag in counters)
    return ledger.closed(then, record, traffic)


def convert_bills(space: Workspace) -> None:
    """Keep the costs that OpenNebula has calculated, also those of VMs that were purged."""
    for vm_id, year, month, body in space.staging.rows("vm_showback"):
        with space.reading("SHOWBACK", vm_id):
            items = bodies.fields(bodies.parse(body, "SHOWBACK"))
            owner = int(items["UID"]), int(items["GID"])
            bill = ImportedBill(12 * year + month - 1, vm_id, *owner, xml.record("SHOWBACK", items))
            space.insert(IMPORTED, [bill])
        space.counts["SHOWBACK"] += 1
