"""The right that an action on a VM needs."""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from itertools import cycle

from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call

_ADMIN_UNLESS_NAMED = ("migrate", "resched", "backup", "restore")
"""An oned.conf that does not name these must not open them to every owner."""
_LISTS = {f"VM_{it.name}_OPERATIONS": it for it in (Right.ADMIN, Right.MANAGE, Right.USE)}


def right(call: Call, operation: str) -> Right:
    """Return the right (USE, MANAGE or ADMIN) that the caller needs for an operation on a VM.

    It comes from VM_*_OPERATIONS of the user, else of its group, else of oned.conf.
    """
    return rights(call, [operation])[operation]


def rights(call: Call, operations: Iterable[str]) -> dict[str, Right]:
    """Return the right that the caller needs for each operation, by VM_*_OPERATIONS."""
    holders = call.peek(User, call.caller.uid), call.peek(Group, call.caller.gid)
    configured = call.config.vm_operations
    named = _named(
        *(holder.template.get(name) for holder in holders if holder for name in _LISTS),
        *(configured.admin, configured.manage, configured.use),
    )
    return {operation: named.get(operation, Right.MANAGE) for operation in operations}


@lru_cache(maxsize=16)
def _named(*lists: str) -> Mapping[str, Right]:
    """Return the right (ADMIN, MANAGE or USE) that each operation in ``lists`` requires.

    Each argument is a comma-separated VM_*_OPERATIONS value. They come in groups of three, for
    ADMIN, MANAGE and USE, and an operation's first mention counts. Migrate, resched, backup and
    restore need ADMIN unless listed, and unresched follows resched.
    """
    named: dict[str, Right] = {}
    for needed, names in zip(cycle(_LISTS.values()), lists):
        for name in names.lower().replace(",", " ").split():
            named.setdefault(name, needed)
    named = dict.fromkeys(_ADMIN_UNLESS_NAMED, Right.ADMIN) | named
    return named | {"unresched": named["resched"]}
