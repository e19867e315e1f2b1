"""A VM's history records, their accounting rows, and its calculated bills."""

from __future__ import annotations

from dataclasses import fields
from itertools import pairwise
from typing import Any, NamedTuple

from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.workspace import Workspace
from oned.model.calls.draft import Draft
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
_OF_VM = {
    **dict.fromkeys(("UID", "GID", "STATE", "LCM_STATE", "STIME", "ETIME"), int),
    **dict.fromkeys(("NAME", "UNAME", "GNAME", "DEPLOY_ID"), str),
}


class _Stay(NamedTuple):
    """A record, and its row with OpenNebula's copy of the VM at that time, if there is one."""

    record: HistoryRecord
    body: str


def detach_last(element: Element) -> HistoryRecord | None:
    """Remove the records from a VM's XML, and return the last one."""
    records: list[HistoryRecord] = []
    for holder in list(element.iterchildren("HISTORY_RECORDS")):
        records += map(_record, holder)
        element.remove(holder)
    return max(records, key=lambda it: it.seq, default=None)


def _record(element: Element) -> HistoryRecord:
    given = _SINCE_7 | bodies.fields(element)
    values: dict[str, Any] = {name: read(given[tag]) for name, tag, read in _FIELDS}
    return HistoryRecord(**values)


def convert(space: Workspace, draft: Draft, vm: Vm, rows: list[tuple[int, str]]) -> None:
    """Write the rows of all records. Only the last one of a VM on a host stays open."""
    stays = [_Stay(_head(vm.oid, seq, body), body) for seq, body in rows]
    if vm.record and (not stays or stays[-1].record.seq < vm.record.seq):
        stays.append(_Stay(vm.record, ""))
    if not stays:
        return
    for stay, following in pairwise(stays):
        space.insert(LEDGER, [_closed(vm, stay, following.record.stime)])
        row = series.HISTORY.row(vm.oid, stay.record.seq, stay.record.to_xml())
        space.insert(series.HISTORY.rows, [row])
    vm.record = record = stays[-1].record
    if vm.lifecycle_state.is_on_host:
        record.etime = 0
        draft.put(LEDGER, ledger.opened(vm, record))
    else:
        is_done = vm.lifecycle_state is State.DONE
        draft.put(LEDGER, _closed(vm, stays[-1], vm.etime if is_done else record.retime))


def _head(oid: int, seq: int, body: str) -> HistoryRecord:
    """Parse a record without its VM, which comes last and is far larger."""
    head, has_vm, rest = body.partition("<VM>")
    is_last = has_vm and rest.rstrip().removesuffix("</HISTORY>").rstrip().endswith("</VM>")
    record = _record(bodies.parse(f"{head}</HISTORY>" if is_last else body, "HISTORY"))
    record.oid, record.seq = oid, seq
    return record


def _closed(vm: Vm, stay: _Stay, until: int) -> Account:
    record = stay.record
    if not record.etime:
        record.close(max(until, record.stime, 1))
    copy = bodies.children(bodies.parse(stay.body, "HISTORY")).get("VM") if stay.body else None
    if copy is None:
        return ledger.closed(vm, record, "")
    given = bodies.children(copy)
    values: dict[str, Any] = {
        tag.lower(): read(given[tag].text or "") for tag, read in _OF_VM.items() if tag in given
    }
    then = Vm(
        **{"name": vm.name, "stime": vm.stime, **values},
        oid=vm.oid,
        permissions=vm.permissions,
        spec=bodies.template(given.get("TEMPLATE"), ledger.KEPT),
        template=bodies.template(given.get("USER_TEMPLATE"), ("LABELS",)),
    )
    sample = bodies.fields(given.get("MONITORING"))
    counters = [tag for tag in ("NETRX", "NETTX") if sample.get(tag, "").isdecimal()]
    return ledger.closed(then, record, "".join(f"<{it}>{sample[it]}</{it}>" for it in counters))


def convert_bills(space: Workspace) -> None:
    """Keep the costs that OpenNebula has calculated, also those of VMs that were purged."""
    for vm_id, year, month, body in space.staging.rows("vm_showback"):
        with space.reading("SHOWBACK", vm_id):
            items = bodies.fields(bodies.parse(body, "SHOWBACK"))
            owner = int(items["UID"]), int(items["GID"])
            bill = ImportedBill(12 * year + month - 1, vm_id, *owner, xml.record("SHOWBACK", items))
            space.insert(IMPORTED, [bill])
        space.counts["SHOWBACK"] += 1
