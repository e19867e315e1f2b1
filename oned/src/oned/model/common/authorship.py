"""Records who wrote the privileged values of an object, where its owner does not tell.

Some values act with the rights of their later user, such as a path on a host in a VM
template. They count only if an administrator wrote them, and neither a copy nor a new owner changes
that. An object without a row is judged by its owner.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, NamedTuple, TypeAlias, TypeVar

from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import unauthorized
from oned.model.common import acting, restrictions
from oned.model.pools.objects import PoolObject
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.template import Template, Value
from oned.template.types import bare, is_off

T = TypeVar("T", bound=PoolObject)

Values: TypeAlias = set[tuple[str, Value]]
"""Pairs of path and value."""


class Author(NamedTuple):
    object_type: int
    oid: int
    is_admin: int


AUTHORS = Table("text_authors", Author, key=2, level=Level.SAFEGUARDS, shared=True)


def is_of_administrators(found: PoolObject) -> bool:
    return ONEADMIN in (found.uid, found.gid)


@dataclass(frozen=True)
class Authorship(Generic[T]):
    """The privileged values of one resource.

    Attributes:
        find: returns those of an object.
        by_owner: whether they are trusted if the object has no row.
    """

    find: Callable[[Call, T], Values]
    by_owner: Callable[[T], bool] = is_of_administrators

    def is_trusted(self, call: Call, found: T) -> bool:
        """Whether an administrator wrote all privileged values of a stored object."""
        key = (int(found.KIND.type), found.oid)
        row = AUTHORS.get(call.reader, *key) if call.has(AUTHORS.level) else None
        return bool(row.is_admin) if row else self.by_owner(found)

    def after_edit(self, call: Call, former: T, found: T) -> bool:
        """Whether they are trusted once the caller has changed a stored object.

        Raises:
            Failure: a user adds one to an administrator's text.
        """
        old = self.find(call, former)
        new = self.find(call, found)
        was_trusted = self.is_trusted(call, former)
        kept = old & new
        if call.author.is_admin or new == kept:
            return was_trusted or not kept
        if was_trusted:
            raise unauthorized(
                call.caller.uid,
                f"Template includes a restricted attribute {first(new - old)}",
                attribute=first(new - old),
            )
        return False

    def record(self, draft: Draft, found: T, *, is_trusted: bool) -> None:
        """Store the author of a new or changed object, with its present owner."""
        call = draft.call
        values = self.find(call, found) if is_trusted != self.by_owner(found) else set()
        if not values:
            forget(draft, found)
        elif call.has(AUTHORS.level):
            draft.put(AUTHORS, Author(int(found.KIND.type), found.oid, int(is_trusted)))
        elif not is_trusted:
            call.require(AUTHORS.level, f"Giving a user's {first(values)} to an administrator")


def forget(draft: Draft, found: PoolObject) -> None:
    key = (int(found.KIND.type), found.oid)
    if draft.call.has(AUTHORS.level) and draft.get(AUTHORS, *key):
        draft.delete(AUTHORS, *key)


def first(values: Values) -> str:
    """The path to name in an error."""
    return min(path for path, _ in values)


def owners(template: Template) -> Values:
    """AS_UID and AS_GID, unless they stand for the caller."""
    return {(name, template.get(name)) for name in acting.NAMES if not is_off(template.get(name))}


def host_paths(template: Template) -> Values:
    """OS/KERNEL and OS/INITRD show a guest any file, so they are privileged in every zone."""
    found = (
        (key, it.get(key, "")) for it in template.vectors("OS") for key in ("KERNEL", "INITRD")
    )
    return {(f"OS/{key}", bare(path)) for key, path in found if not is_off(path)}


def user_inputs(call: Call, template: Template) -> Values:
    """Return the USER_INPUTS that set a privileged attribute.

    Clients fill them in with the rights of their own user.
    """
    names = {*acting.NAMES, *restrictions.paths(call, "VM")}
    return {
        (f"USER_INPUTS/{name}", definition)
        for vector in template.vectors("USER_INPUTS")
        for name, definition in vector.items()
        if name in names
    }


def of_vm_template(call: Call, template: Template) -> Values:
    """All but restricted attributes, which only administrators could ever store in one."""
    return owners(template) | host_paths(template) | user_inputs(call, template)
