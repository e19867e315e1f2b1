"""Declares what VMs use. A target's VMs come from its own rows, not from a search of all VMs."""

from itertools import islice

from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.common import dependents, weak_references
from oned.model.common.dependents import LIMIT, Dependency
from oned.model.common.weak_references import ById
from oned.model.pools import search
from oned.model.pools.objects import PoolObject
from oned.model.pools.paths import BodyPath
from oned.model.tables import rows
from oned.model.vm_states import LIVE_VMS
from oned.resources.datastores import Datastore
from oned.resources.networks import lease_holders
from oned.resources.secgroups import model as secgroups
from oned.resources.vmgroups import model as vmgroups
from oned.resources.vms.model import Vm

# The index picks the VMs, because reading all bodies of a large zone takes seconds.
_UNPLACED = rows.search(
    "vm_pool",
    f"""SELECT oid FROM {LIVE_VMS}
    AND NOT EXISTS (SELECT 1 FROM placements WHERE vm = oid AND role = 'home')""",  # noqa: S608
)
_PLACED = rows.search("placements", "SELECT DISTINCT vm FROM placements WHERE ds_id = ? LIMIT ?")
_DATASTORE = BodyPath(Vm.KIND, "HISTORY_RECORDS/HISTORY/DS_ID")


def _with_disks_in(call: Call, datastore: Datastore) -> set[int]:
    """Return the IDs of the VMs with disks in a system datastore, even if they have no host."""
    if not datastore.is_system:
        return set()
    placed = {int(vm or 0) for (vm,) in call.reader.rows(*_PLACED(datastore.oid, LIMIT))}
    if len(placed) == LIMIT:
        return placed
    parked = search.matching(
        call.reader,
        Vm,
        _DATASTORE.written(datastore.oid),
        lambda vm: vm.record and vm.record.ds_id == datastore.oid,
        among=[int(oid or 0) for (oid,) in call.reader.rows(*_UNPLACED())],
    )
    return placed | {vm.oid for vm in islice(parked, LIMIT - len(placed))}


def _in_security_group(call: Call, group: PoolObject) -> list[int]:
    """Return the IDs of the VMs that have a NIC with this security group."""
    return [row.vm for row in secgroups.MEMBERS.find(call.reader, group_id=group.oid, limit=LIMIT)]


def _in_vm_group(call: Call, group: PoolObject) -> list[int]:
    """Return the IDs of the VMs that have a role in this VM group."""
    return [row.vm for row in vmgroups.MEMBERS.find(call.reader, group_id=group.oid, limit=LIMIT)]


dependents.declare(
    Dependency(
        Vm,
        ObjectType.HOST,
        lambda _call, host: host.vms,
        "Can not remove a host with running VMs. It has {used}."
        " Flush the host first, to move them away",
    ),
    Dependency(
        Vm, ObjectType.DATASTORE, _with_disks_in, "Datastore {oid} has the disks of {used}."
    ),
    Dependency(
        Vm,
        ObjectType.IMAGE,
        lambda _call, image: () if image.is_backup else image.vms,
        "There are {count} VMs using it{names}. Terminate them, or detach their disks, first.",
    ),
    Dependency(
        Vm,
        ObjectType.SECGROUP,
        _in_security_group,
        "The security group has VMs using it{names}.",
    ),
    lease_holders.dependency(Vm),
)
weak_references.declare(
    Vm,
    "vm",
    ById(ObjectType.VMGROUP, "TEMPLATE/VMGROUP/VMGROUP_ID"),
    instead=[Dependency(Vm, ObjectType.VMGROUP, _in_vm_group)],
)
