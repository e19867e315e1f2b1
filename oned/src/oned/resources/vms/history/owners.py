"""Keeps a VM's past from its later owners: the log, history records and the last command.

Administrators still see the whole log and history.
"""

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common.ownership import CHOWNED
from oned.model.tables import series
from oned.resources.networks import tenancy
from oned.resources.vms.history import lines, transitions
from oned.resources.vms.machine import consoles
from oned.resources.vms.model import Vm

_NEW_OWNER = "new owner is "
_LAST_OF_OTHERS = (
    "SELECT oid FROM vm_accounting NOT INDEXED WHERE oid >= ? AND oid < ?"
    " AND uid != (SELECT uid FROM vm_pool INDEXED BY vm_pool_access WHERE oid = ?)"
    " ORDER BY oid DESC LIMIT 1"
)


@CHOWNED.of(Vm)
def _begin_ownership(draft: Draft, vm: Vm) -> None:
    """If the VM has another user, mark that in its log, and forget its last command.

    Its console gets another password at the next boot, unless the former owner is an administrator.
    """
    if vm.uid != (former := draft.call.view(Vm, vm.oid).uid):
        if tenancy.is_tenant(draft.call, former):
            consoles.mark_as_known(vm)
        vm.spec.remove("QEMU_GA_EXEC")
        transitions.log(draft, vm, "I", _NEW_OWNER + vm.uname)


def first_line(call: Call, oid: int) -> int:
    """Return the number from which the caller may read the lines of VM ``oid``'s log."""
    if call.caller.is_admin:
        return 0
    marks = lines.newest(call.reader, oid, f"<SEVERITY>I</SEVERITY><MESSAGE>{_NEW_OWNER}", 1)
    return marks[0].number if marks else 0


def first_record(call: Call, oid: int) -> int:
    """Return the sequence number from which the caller may read VM ``oid``'s history records."""
    if call.caller.is_admin:
        return 0
    start = series.key(oid, 0)
    found = call.reader.rows(_LAST_OF_OTHERS, (start, series.key(oid + 1, 0), oid))
    return int(found[0][0] or 0) - start + 1 if found else 0
