"""The steps that add the rows which are derived from VMs, and that correct VMs and images."""

from oned.model.calls.draft import Draft
from oned.model.pools import objects
from oned.model.pools.paths import BodyPath
from oned.model.tables import rows, series
from oned.resources.images import Image
from oned.resources.images.model import ERROR_CODE
from oned.resources.usage.accounting import tracking
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vms.capacity import demand
from oned.resources.vms.history import ledger
from oned.resources.vms.machine import uuids
from oned.resources.vms.model import HistoryRecord, Vm

_FLOATING = BodyPath(Vm.KIND, "TEMPLATE/NIC/FLOATING_ONLY")
_RECORDS_PER_ENTRY = 16
_UNACCOUNTED = rows.loose(
    series.HISTORY.table,
    "SELECT body FROM vm_history AS record WHERE oid >= ? AND oid < ?"
    " AND NOT EXISTS (SELECT 1 FROM vm_accounting WHERE oid = record.oid) ORDER BY oid LIMIT ?",
)


def account(draft: Draft, oid: int) -> bool:
    """Add ledger rows for a batch of VM ``oid``'s history records that predate the ledger.

    They get the VM's present owner and size. Returns True if more may remain.
    """
    tracking.track(draft, draft.call.view(Vm, oid))
    keys = series.key(oid, 0), series.key(oid + 1, 0)
    bodies = draft.call.reader.rows(*_UNACCOUNTED(*keys, _RECORDS_PER_ENTRY))
    for (body,) in bodies:
        ledger.close(draft, HistoryRecord.parse(str(body)))
    return len(bodies) == _RECORDS_PER_ENTRY


def derive_rows(draft: Draft, oid: int) -> None:
    """Rewrite a VM so that all of its derived rows are rebuilt."""
    draft.edit(Vm, oid).loaded_as = None


def index_uuid(draft: Draft, oid: int) -> None:
    """Add a VM to the index of UUIDs."""
    if row := uuids.row_of(draft.call, draft.call.load(Vm, oid)):
        draft.put(uuids.UUIDS, row)


def refund_unleased(draft: Draft, oid: int) -> None:
    """Stop counting a VM's FLOATING_ONLY NICs as leases, and update the quotas.

    Level 4 counted them, although such a NIC of a virtual router has no address of its own.
    """
    stored = objects.read_body(draft.call.reader, Vm.KIND, oid)
    if stored and _FLOATING.first(stored[1]):
        vm = draft.edit(Vm, oid)
        with demand.recounted(draft, vm, check=False):
            interfaces.replace(vm.spec, list(map(interfaces.uncounted, vm.spec.vectors("NIC"))))


def store_error_code(draft: Draft, oid: int) -> None:
    """Store the reason code of a failed image, of which level 6 stored only the text."""
    image = draft.call.load(Image, oid)
    if image.error_code and ERROR_CODE not in image.template:
        draft.edit(Image, oid).template.set(ERROR_CODE, image.error_code)
