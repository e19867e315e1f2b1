"""The right that an action on a VM needs."""

from __future__ import annotations

from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call

_ADMIN_UNLESS_NAMED = ("migrate", "resched", "backup", "restore")
"""An oned.conf from release 0.2 does not name these, and must not open them to every owner."""


def right(call: Call, operation: str) -> Right:
    """Look it up in VM_*_OPERATIONS of the user, of its group, or of oned.conf."""
    operation = "resched" if operation == "unresched" else operation
    rights = (Right.ADMIN, Right.MANAGE, Right.USE)
    holders = User.load(call.reader, call.caller.uid), Group.load(call.reader, call.caller.gid)
    configured = call.config.vm_operations
    for lists in (
        *([it.template.get(f"VM_{r.name}_OPERATIONS") for r in rights] for it in holders if it),
        [configured.admin, configured.manage, configured.use],
    ):
        for right, names in zip(rights, lists, strict=True):
            if operation in names.lower().replace(",", " ").split():
                return right
    return Right.ADMIN if operation in _ADMIN_UNLESS_NAMED else Right.MANAGE
