"""The data migration that corrects the lease quotas which release 0.3 counted.

That release counted a lease for each FLOATING_ONLY NIC of a virtual router's VM, although such a
NIC has no address of its own.
"""

from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import Draft
from oned.model.pools import objects
from oned.model.pools.paths import BodyPath
from oned.model.tables.levels import Level
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vms.capacity import demand
from oned.resources.vms.model import Vm

_FLOATING = BodyPath(Vm.KIND, "TEMPLATE/NIC/FLOATING_ONLY")


def _refund_unleased(draft: Draft, oid: int) -> None:
    """Stop counting a VM's FLOATING_ONLY NICs as leases, and update the quotas in ``draft``."""
    stored = objects.read_body(draft.call.reader, Vm.KIND, oid)
    if stored and _FLOATING.first(stored[1]):
        vm = draft.edit(Vm, oid)
        with demand.recounted(draft, vm, check=False):
            interfaces.replace(vm.spec, list(map(interfaces.uncounted, vm.spec.vectors("NIC"))))


DATA_MIGRATION = DataMigration("vm-leases", Level.SAFEGUARDS, Vm.KIND.rows, _refund_unleased)
