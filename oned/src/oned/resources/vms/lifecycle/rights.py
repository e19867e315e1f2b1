"""The right that an action on a VM needs."""

from __future__ import annotations

from collections.abc import Iterable

from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call

_ADMIN_UNLESS_NAMED = ("migrate", "resched", "backup", "restore")
"""An oned.conf that does not name these must not open them to every owner."""


def right(call: Call, operation: str) -> Right:
    """Look it up in VM_*_OPERATIONS of the user, of its group, or of oned.conf."""
    return rights(call, [operation])[operation]


def rights(call: Call, operations: Iterable[str]) -> dict[str, Right]:
    """Like ``right``, for several operations."""
    order = (Right.ADMIN, Right.MANAGE, Right.USE)
    holders = call.peek(User, call.caller.uid), call.peek(Group, call.caller.gid)
    configured = call.config.vm_operations
    named: dict[str, Right] = {}
    for lists in (
        *([it.template.get(f"VM_{r.name}_OPERATIONS") for r in order] for it in holders if it),
        [configured.admin, configured.manage, configured.use],
    ):
        for needed, names in zip(order, lists, strict=True):
            for name in names.lower().replace(",", " ").split():
                named.setdefault(name, needed)
    named = dict.fromkeys(_ADMIN_UNLESS_NAMED, Right.ADMIN) | named
    named["unresched"] = named["resched"]
    return {it: named.get(it, Right.MANAGE) for it in operations}
