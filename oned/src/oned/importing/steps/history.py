"""Imports a VM's history records, their accounting rows, and its showback bills.

A history record describes one *stay* on a host. OpenNebula may embed a copy of the VM in it.
"""

from collections.abc import Mapping
from dataclasses import fields
from itertools import pairwise
from typing import Any, NamedTuple

from oned.importing import bodies, fast_templates
from oned.importing.bodies import Element
from oned.importing.workspace import Workspace
from oned.model.calls.draft import Draft
from oned.model.pools import xml
from oned.model.pools.paths import BodyPath
from oned.model.tables import series
from oned.model.vm_states import State
from oned.resources.usage.accounting.months import IMPORTED, ImportedBill
from oned.resources.vms.history import ledger, spans
from oned.resources.vms.history.ledger import LEDGER, Account
from oned.resources.vms.history.spans import SPANS, Span
from oned.resources.vms.model import HistoryRecord, Vm
from oned.template import Template

_SINCE_7 = {"PLAN_ID": "-2", "ACTION_ID": "-1"}
_FIELDS = [
    (it.name, it.name.upper(), int if it.type is int else str) for it in fields(HistoryRecord)
]
_OF_VM = {
    **dict.fromkeys(("UID", "GID", "STATE", "LCM_STATE", "STIME", "ETIME"), int),
    **dict.fromkeys(("NAME", "UNAME", "GNAME", "DEPLOY_ID"), str),
}
_COUNTERS = ("NETRX", "NETTX")
_KEPT = frozenset(ledger.KEPT)
_RECORD = fast_templates.record_pattern([tag for _, tag, _ in _FIELDS], optional=_SINCE_7)
_SAMPLE = {tag: BodyPath(None, tag) for tag in _COUNTERS}


class _Stay(NamedTuple):
    """A record, and its row with OpenNebula's copy of the VM at that time, if there is one."""

    record: HistoryRecord
    body: str


class _Copy(NamedTuple):
    """What accounting needs of the VM in a record."""

    fields: dict[str, str]
    sample: dict[str, str]
    spec: Template
    template: Template


def detach_last(element: Element) -> HistoryRecord | None:
    """Remove the records from a VM's XML, and return the last one."""
    records: list[HistoryRecord] = []
    for holder in list(element.iterchildren("HISTORY_RECORDS")):
        records += [_built(bodies.fields(it)) for it in holder]
        element.remove(holder)
    return max(records, key=lambda it: it.seq, default=None)


def _built(items: Mapping[str, str]) -> HistoryRecord:
    """Build a history record from its fields by XML tag, with defaults for those new in 7.0."""
    texts = {
        **items,
        **{tag: default for tag, default in _SINCE_7.items() if items.get(tag) is None},
    }
    values: dict[str, Any] = {name: read(texts[tag]) for name, tag, read in _FIELDS}
    return HistoryRecord(**values)


def convert(space: Workspace, draft: Draft, vm: Vm, rows: list[tuple[int, str]]) -> None:
    """Write a VM's history and accounting rows, and set ``vm.record`` to its last record.

    ``rows`` has each record's SEQ and XML. The caller writes the last record with the VM, and its
    accounting row, which is only added to ``draft``. Every record gets an end time, except the last
    one of a VM that is still on a host.
    """
    stays = [_Stay(_head(vm.oid, seq, body), body) for seq, body in rows]
    if vm.record and (not stays or stays[-1].record.seq < vm.record.seq):
        stays.append(_Stay(vm.record, ""))
    if not stays:
        return
    for stay, following in pairwise(stays):
        account, span = _closed(vm, stay, following.record.stime)
        space.insert(LEDGER, [account])
        space.insert(SPANS, [span])
        row = series.HISTORY.row(vm.oid, stay.record.seq, stay.record.to_xml())
        space.insert(series.HISTORY.rows, [row])
    vm.record = record = stays[-1].record
    if vm.lifecycle_state.is_on_host:
        record.etime = 0
        draft.put(LEDGER, ledger.opened(vm, record))
    else:
        is_done = vm.lifecycle_state is State.DONE
        account, span = _closed(vm, stays[-1], vm.etime if is_done else record.retime)
        draft.put(LEDGER, account)
        draft.put(SPANS, span)


def _head(oid: int, seq: int, body: str) -> HistoryRecord:
    """Parse a history record without its copy of the VM, which comes last and is far larger."""
    if match := _RECORD.match(body):
        record = _built(match.groupdict())
    else:
        record = _built(bodies.fields(bodies.parse(body, "HISTORY")))
    record.oid = oid
    record.seq = seq
    return record


def _closed(vm: Vm, stay: _Stay, until: int) -> tuple[Account, Span]:
    """Return the accounting row and the span of a stay, and end its record if it is still open.

    It ends at ``until``, but not before its start. The row describes the record's copy of the VM if
    there is one, and otherwise ``vm``.
    """
    record = stay.record
    if not record.etime:
        record.close(max(until, record.stime, 1))
    copy = _fast_copy(stay.body) or _parsed_copy(stay.body)
    if copy is None:
        return ledger.closed(vm, record, ""), spans.stay(vm, record)
    texts = copy.fields
    values: dict[str, Any] = {
        tag.lower(): read(texts[tag]) for tag, read in _OF_VM.items() if tag in texts
    }
    then = Vm(
        **{"name": vm.name, "stime": vm.stime, **values},
        oid=vm.oid,
        permissions=vm.permissions,
        spec=copy.spec,
        template=copy.template,
    )
    counters = [tag for tag in _COUNTERS if copy.sample.get(tag, "").isdecimal()]
    traffic = "".join(f"<{it}>{copy.sample[it]}</{it}>" for it in counters)
    return ledger.closed(then, record, traffic), spans.stay(then, record)


def _fast_copy(body: str) -> _Copy | None:
    """Extract a record's copy of the VM without an XML parser. Return None if that fails."""
    parts = fast_templates.split(body, _KEPT)
    if not parts or not (head := fast_templates.split_head(parts.head)):
        return None
    fields, sample = head
    counters = {tag: path.text(sample) for tag, path in _SAMPLE.items()}
    return _Copy(fields, counters, parts.spec, parts.template)


def _parsed_copy(body: str) -> _Copy | None:
    """Extract a record's copy of the VM with the XML parser. Return None if it has none."""
    copy = bodies.parse(body, "HISTORY").find("VM") if body else None
    if copy is None:
        return None
    return _Copy(
        *(bodies.fields(copy), bodies.fields(copy.find("MONITORING"))),
        bodies.template(copy.find("TEMPLATE"), ledger.KEPT),
        bodies.template(copy.find("USER_TEMPLATE")),
    )


def convert_bills(space: Workspace) -> None:
    """Import the monthly costs that OpenNebula has calculated, including those of purged VMs."""
    for vm_id, year, month, body in space.staging.rows("vm_showback"):
        with space.reading("SHOWBACK", vm_id):
            items = bodies.fields(bodies.parse(body, "SHOWBACK"))
            owner = int(items["UID"]), int(items["GID"])
            bill = ImportedBill(12 * year + month - 1, vm_id, *owner, xml.record("SHOWBACK", items))
            space.insert(IMPORTED, [bill])
        space.counts["SHOWBACK"] += 1
