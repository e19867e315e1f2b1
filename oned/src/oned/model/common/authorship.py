"""Records whether an administrator wrote the privileged values of an object.

A *privileged* value takes effect with the rights of the user who later uses the object, such as a
path on a host in a VM template. It is trusted only if an administrator wrote it, and neither a copy
nor a new owner changes that. By default, the values of an object that administrators own are
trusted. The table ``AUTHORS`` has a row only for objects where the default is wrong. ``Values`` are
pairs of an attribute's path and its value.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import unauthorized
from oned.model.common import acting, restrictions
from oned.model.pools.objects import PoolObject
from oned.model.tables.table import Table
from oned.template import Template, Value
from oned.template.types import bare, is_off

Values = set[tuple[str, Value]]
"""Pairs of path and value."""


class Author(NamedTuple):
    object_type: int
    oid: int
    is_admin: int


AUTHORS = Table("text_authors", Author, key=2, shared=True)


def is_of_administrators(found: PoolObject) -> bool:
    """Return True if the object belongs to user oneadmin or to group oneadmin."""
    return ONEADMIN in (found.uid, found.gid)


@dataclass(frozen=True)
class Authorship[T: PoolObject]:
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
        row = AUTHORS.get(call.reader, *key)
        return bool(row.is_admin) if row else self.by_owner(found)

    def after_edit(self, call: Call, former: T, found: T) -> bool:
        """Return True if the privileged values are trusted after the edit from ``former`` to
        ``found``.

        Raises:
            Failure: an ordinary user has added a privileged value to a trusted object.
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
        """Write an object's ``AUTHORS`` row to the draft, or delete it if none is needed.

        The object must already have its final owner.
        """
        call = draft.call
        values = self.find(call, found) if is_trusted != self.by_owner(found) else set()
        if not values:
            forget(draft, found)
        else:
            draft.put(AUTHORS, Author(int(found.KIND.type), found.oid, int(is_trusted)))


def forget(draft: Draft, found: PoolObject) -> None:
    """Delete the object's ``AUTHORS`` row in the draft, if it has one."""
    key = (int(found.KIND.type), found.oid)
    if draft.get(AUTHORS, *key):
        draft.delete(AUTHORS, *key)


def first(values: Values) -> str:
    """Return the alphabetically first path among the values, for an error message."""
    return min(path for path, _ in values)


def owners(template: Template) -> Values:
    """Return the template's AS_UID and AS_GID, unless they are unset or stand for the caller."""
    return {(name, template.get(name)) for name in acting.NAMES if not is_off(template.get(name))}


def host_paths(template: Template) -> Values:
    """Return the template's OS/KERNEL and OS/INITRD values, if they are set.

    They can expose any file of a host to a guest, so they are privileged in every zone.
    """
    paths = (
        (key, vector.get(key, ""))
        for vector in template.vectors("OS")
        for key in ("KERNEL", "INITRD")
    )
    return {(f"OS/{key}", bare(path)) for key, path in paths if not is_off(path)}


def user_inputs(call: Call, template: Template) -> Values:
    """Return the template's USER_INPUTS that ask for AS_UID, AS_GID or a restricted VM attribute.

    They are privileged, because a client submits the answers with the rights of the user who
    instantiates the template.
    """
    names = {*acting.NAMES, *restrictions.paths(call, "VM")}
    return {
        (f"USER_INPUTS/{name}", definition)
        for vector in template.vectors("USER_INPUTS")
        for name, definition in vector.items()
        if name in names
    }


def of_vm_template(call: Call, template: Template) -> Values:
    """Return a VM template's privileged values.

    These are AS_UID and AS_GID, OS/KERNEL and OS/INITRD, and the USER_INPUTS that ask for a
    privileged attribute. Restricted attributes are left out, because only administrators could ever
    store them in a VM template.
    """
    return owners(template) | host_paths(template) | user_inputs(call, template)
