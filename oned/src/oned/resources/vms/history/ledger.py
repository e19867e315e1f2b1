"""Builds and stores the accounting row of each history record, one stay of a VM on a host.

The row has the VM's owner and size during that stay. It never changes once the record has ended.
After a restore, the usage of a VM that has ended on its host is cut off before its record ends.
"""

from dataclasses import replace
from typing import NamedTuple

from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import series
from oned.model.tables.table import Table
from oned.resources.vms.history import spans
from oned.resources.vms.history.spans import NEVER, OPEN_SCALE, SPANS, Billed
from oned.resources.vms.model import HistoryRecord, Outline, Vm
from oned.template import Attribute, Template, Vector

KEPT = (
    *("CPU", "CPU_COST", "DISK", "DISK_COST", "MEMORY", "MEMORY_COST", "NIC", "NIC_ALIAS", "PCI"),
    *("TEMPLATE_ID", "VCPU", "VMID", spans.CPU_PER_VCPU),
)
_USER_TEMPLATE_MAX = 16 << 10
"""The characters of USER_TEMPLATE that each new record may copy, besides LABELS."""
_DISK_SIZES = ("SIZE", "DISK_SNAPSHOT_TOTAL_SIZE")


class Account(NamedTuple):
    """The owner and size of a VM during one history record.

    Attributes:
        oid: the record's key in ``series.HISTORY``.
        scale: see ``Span``.
        etime: 0 while the record is open.
        traffic: the network counters when the guest stopped or the record ended, as XML.
        summary: the VM with this record, once that has ended. Until then the VM itself is read.
    """

    oid: int
    vm: int
    uid: int
    gid: int
    cpu: str
    memory_mb: str
    disk_mb: int
    scale: int
    stime: int
    etime: int
    traffic: str = ""
    summary: str = ""

    @property
    def owner(self) -> tuple[int, int]:
        """The user ID and group ID."""
        return self.uid, self.gid

    @property
    def size(self) -> tuple[str, str, int]:
        """The CPU, the memory in MB, and the disk size in MB."""
        return self.cpu, self.memory_mb, self.disk_mb


LEDGER = Table(
    "vm_accounting",
    Account,
    indexes=(("scale", "stime"), ("uid", "scale", "stime")),
    shared=False,
    is_history=True,
)


def opened(vm: Vm, record: HistoryRecord) -> Account:
    """Return the accounting row for a history record that has not ended yet."""
    disks = vm.spec.vectors("DISK")
    return Account(
        *(series.key(vm.oid, record.seq), vm.oid, vm.uid, vm.gid),
        *(vm.spec.get("CPU") or "0", vm.spec.get("MEMORY") or "0"),
        sum(spans.total(disks, name) for name in _DISK_SIZES),
        *(OPEN_SCALE, record.stime, 0),
    )


def close(draft: Draft, record: HistoryRecord) -> None:
    """Store the final accounting row of an ended history record, unless it is already final.

    It describes the VM as it was before this transaction, whose changes belong to the next record.
    """
    call = draft.call
    row = draft.get(LEDGER, series.key(record.oid, record.seq))
    if row is None or not row.etime:
        counters = traffic(call, record) or (row.traffic if row else "")
        vm = call.peek(Vm, record.oid) or draft.edit(Vm, record.oid)  # A reclaimed VM may be new.
        draft.put(LEDGER, closed(replace(vm, template=_recorded(vm.template)), record, counters))
        store_span(draft, vm, record)


def cut_off(draft: Draft, vm: Vm, *, stay_end: int, holding_end: int) -> None:
    """End a VM's open accounting row and its holding at past times, and leave the VM as it is.

    They stay ended while its standing is ENDED. With any other, the VM's next write opens the row
    again, and begins a new holding.
    """
    if vm.record and (row := draft.get(LEDGER, series.key(vm.oid, vm.record.seq))):
        if not row.etime:
            record = replace(vm.record)
            record.close(max(stay_end, record.last_time))
            summary = replace(vm, template=_recorded(vm.template))
            draft.put(LEDGER, closed(summary, record, row.traffic))
            store_span(draft, vm, record)
    if holding := draft.get(SPANS, Billed.VM.value, vm.oid, NEVER):
        draft.delete(SPANS, *holding[:3])
        if holding.stime < holding_end:
            draft.put(SPANS, spans.ended(holding, holding_end))


def is_cut_off(draft: Draft, vm: Vm) -> bool:
    """Return True if a restored zone has found that the VM has ended, so that it uses nothing."""
    is_new = vm.stime == draft.call.now and vm.record is None  # This saves a read.
    return not is_new and comparison.drafted_standing(draft, vm.oid) is comparison.Standing.ENDED


def accounted_end(draft: Draft, record: HistoryRecord) -> int:
    """Return the end of a history record's accounting row, or 0 if that is open."""
    row = draft.get(LEDGER, series.key(record.oid, record.seq))
    return row.etime if row else 0


def store_span(draft: Draft, vm: Vm, record: HistoryRecord) -> None:
    """Store the figures of a history record, if the zone has them. Call it when its row changes."""
    if draft.call.has(SPANS.level):
        draft.put(SPANS, spans.stay(vm, record))


def _recorded(template: Template) -> Template:
    """Return the attributes of a USER_TEMPLATE that a new record keeps.

    These are LABELS, and the shortest others that fit ``_USER_TEMPLATE_MAX``. Answers to password
    inputs are left out, because their owner could not remove them from a record.
    """
    inputs = template.vector("USER_INPUTS") or Vector({})
    exempt = {"LABELS", *(name for name in inputs if "|password" in inputs[name].lower())}
    sizes = dict.fromkeys(template.names(), 0)
    for attribute in template:
        sizes[attribute.name] += _size(attribute)
    kept = {"LABELS"}
    total = 0
    for name in sorted(sizes, key=sizes.__getitem__):
        if name not in exempt:
            if (total := total + sizes[name]) > _USER_TEMPLATE_MAX:
                break
            kept.add(name)
    return Template.stored([attribute for attribute in template if attribute.name in kept])


def _size(attribute: Attribute) -> int:
    """Estimate the characters of an attribute as ``NAME="value"``, without rendering it."""
    name, value, _ = attribute
    if isinstance(value, str):
        return len(name) + len(value) + 3
    return len(name) + 3 + sum([len(key) + len(text) + 7 for key, text in value.items()])


def closed(vm: Vm, record: HistoryRecord, counters: str) -> Account:
    """Return the final accounting row of an ended history record.

    ``vm`` is the VM as it was during the record, and ``counters`` is the XML of its NETRX and
    NETTX.
    """
    return opened(vm, record)._replace(
        scale=spans.scale(record.stime, record.etime),
        etime=record.etime,
        traffic=counters,
        summary=_summarize(vm, record).body(),
    )


def _summarize(vm: Vm, record: HistoryRecord) -> Vm:
    """Return a copy of the VM for accounting, with ``record`` as its history record.

    Its USER_TEMPLATE is unchanged. Its TEMPLATE keeps only capacity, costs, devices and IDs: other
    attributes, such as the context, may be large or confidential.
    """
    return replace(vm, spec=_only(vm.spec, KEPT), record=record)


def traffic(call: Call, record: HistoryRecord | Outline) -> str:
    """Return NETRX and NETTX from the VM's latest monitoring sample, as XML.

    Returns "" unless that sample was taken on the record's host, and within its period.
    """
    sample = call.reader.observed.samples.vms.get(record.oid)
    if (
        sample
        and sample.host_id == record.hid
        and record.stime <= sample.time <= (record.etime or NEVER)
    ):
        return f"<NETRX>{sample.received}</NETRX><NETTX>{sample.sent}</NETTX>"
    return ""


def _only(template: Template, names: tuple[str, ...]) -> Template:
    """Return a template with only the named attributes."""
    return Template.stored([attribute for name in names for attribute in template.attributes(name)])
