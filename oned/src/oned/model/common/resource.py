"""Defines ``Resource``, which describes one kind of API object by its settings and hooks.

The common methods, such as ``info``, ``update`` and ``delete``, are built from it. A ``SideTable``
supplies data that is stored outside an object's row and shown with it, such as quotas.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Literal, Protocol

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.accounts.quotas import Usage
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, Reaction
from oned.model.calls.failures import internal_error
from oned.model.common.authorship import Authorship
from oned.model.common.secrecy import Conceal
from oned.model.federation import scopes
from oned.model.pools import names
from oned.model.pools.objects import Kind, PoolObject
from oned.template import Template
from oned.template.schema import Schema
from oned.template.sizes import ceiling

_MAY_BE_OVERSIZED = (ObjectType.USER, ObjectType.GROUP, ObjectType.DOCUMENT, ObjectType.ZONE)
"""The kinds of which a zone can hold objects from before their size had a limit."""

Verb = Literal[
    "info", "list", "filtered_list", "update", "rename", "delete", "chmod", "chown", "lock"
]
"""A common method. Both lists are ``one.<noun>pool.info``, and ``lock`` includes ``unlock``."""


def _no_delete_blocker(_call: Call, _found: PoolObject) -> str | None:
    """Return None, which allows the deletion. This is the default of ``delete_blocker``."""
    return None


def _nothing_else(_draft: Draft, _found: PoolObject) -> None:
    """Do nothing. This is the default of ``Resource.cascade``."""
    return


def _no_action(_call: Call, _found: PoolObject, _template: Template) -> None:
    """Do nothing. This is the default of ``before_update`` and ``after_update``."""
    return


def _no_quota(_call: Call, _uid: int, _oid: int) -> Callable[[PoolObject], None]:
    """Return a check that accepts every object. This is the default of ``Resource.quota``."""
    return lambda _found: None


def _no_usage(_call: Call, _found: PoolObject) -> Usage:
    """Return an empty quota usage. This is the default of ``Resource.usage``."""
    return {}


def _unchanged(_found: PoolObject) -> None:
    """Do nothing. This is the default of ``handed_over`` and ``normalize_template``."""
    return


def _as_stored(_call: Call, _oid: int, body: str) -> str:
    """Return the XML unchanged. This is the default of ``Resource.show``."""
    return body


_FREE_FORM = Schema({})

SYSTEM_IDS = 100
"""Groups, zones and clusters with a lower id are built in, and cannot be deleted."""


def system_stays(_call: Call, found: PoolObject) -> str | None:
    """Return the reason why a built-in object cannot be deleted; None for other objects."""
    if found.oid >= SYSTEM_IDS:
        return None
    return f"System {found.KIND.word.title()}s (ID < {SYSTEM_IDS}) cannot be deleted."


class SideTable(Protocol):
    """Data that is stored outside an object's row and shown with it, such as quotas."""

    def in_info(self, call: Call, oid: int) -> str:
        """Return the XML to insert at the end of one object."""
        ...

    def in_list(self, call: Call, oids: Sequence[int]) -> list[str]:
        """Return the XML that follows each object in a list."""
        ...

    def sizes(self, call: Call, oids: Sequence[int]) -> Counter[int]:
        """Estimate the characters of ``in_list`` for each object, without rendering them."""
        ...

    def at_end(self, call: Call) -> str:
        """Return the XML that follows the last object in a list."""
        ...

    def cascade(self, draft: Draft, oid: int) -> None:
        """Delete this table's data about an object that is being deleted."""
        ...


def at_most(most: int) -> Callable[[Call, int, int], Callable[[PoolObject], None]]:
    """Return a ``Resource.quota`` hook that limits an object's XML to ``most`` characters.

    The hook takes (call, user ID, object ID), and returns a function that raises ``Failure`` for an
    oversized object. A stored object passes if its template does not grow. For the kinds in
    ``_MAY_BE_OVERSIZED``, an oversized template may grow to the limit's next multiple.
    """

    def check(call: Call, oid: int, candidate: PoolObject) -> None:
        """Raise ``Failure`` if the object exceeds the size limit, and is new or its template grew.

        An object that is stored above the limit may be allowed to grow to its next multiple.
        """
        if (size := len(candidate.body())) <= most:
            return
        if stored := candidate.load(call.reader, oid):
            before = len(stored.template.to_xml())
            has_room = candidate.KIND.type in _MAY_BE_OVERSIZED and size <= ceiling(before, most)
            if has_room or len(candidate.template.to_xml()) <= before:
                return
        raise internal_error(
            f"A {candidate.KIND.word} has {most >> 10} KiB at most: shorten its template"
        )

    return lambda call, _uid, oid: partial(check, call, oid)


@dataclass(frozen=True, kw_only=True)
class Resource[T: PoolObject]:
    """One resource of the API.

    Attributes:
        noun: in the methods' names: ``one.<noun>.info`` and ``one.<noun>pool.info``.
        model: the class of its objects.
        verbs: the common methods that ``verbs.register`` declares for it.
        long_verbs: those of update, rename and delete that change many objects: ``long_changes``.
        schema: the attributes that ``update`` checks, if it adds or changes them.
        name_fault: why ``rename`` refuses a name; None when it does not.
        handed_over: removes the former owner's secrets when ``chown`` changes the owner.
        update_right: needed for ``update``.
        rename_right: needed for ``rename``.
        delete_right: needed for ``delete``.
        self_id: resolves the id -1 to the caller's own object; None if -1 has no meaning.
        delete_blocker: why an object cannot be deleted, apart from its ``dependents``; or None.
        cascade: further changes for ``delete``. The object's ACL rules are always removed.
        before_update: checks or completes the new template.
        normalize_template: normalizes the object once it has the new template.
        after_update: runs next, with the call and the former template; it may refuse the update.
        quota: reads the usage for an owner and object id, and returns a check of the final object.
        usage: the object's usage in the quotas of its user and group; ``chown`` moves it.
        usage_in_rows: further usage, which other tables record for the object.
        show: renders the part of a stored body that the caller may read.
        show_all: does the same for the ids and bodies of a list, if that saves queries.
        conceal: removes from the finished XML what onlookers may not see: see ``secrecy``.
        decrypted: completes the XML of an ``info`` that asks for decryption.
        authorship: its privileged values, whose author ``update`` and ``chown`` keep.
        side_table: data from other tables that is shown with the object.
    """

    noun: str
    model: type[T]
    verbs: tuple[Verb, ...] = ()
    long_verbs: tuple[Verb, ...] = ()
    schema: Schema = _FREE_FORM
    name_fault: Callable[[str], names.Flaw | None] = names.check_name
    handed_over: Callable[[T], None] = _unchanged
    update_right: Right = Right.MANAGE
    rename_right: Right = Right.MANAGE
    delete_right: Right = Right.MANAGE
    self_id: Callable[[Call], int] | None = None
    delete_blocker: Callable[[Call, T], str | None] = _no_delete_blocker
    cascade: Reaction[T] = _nothing_else
    before_update: Callable[[Call, T, Template], None] = _no_action
    normalize_template: Callable[[T], None] = _unchanged
    after_update: Callable[[Call, T, Template], None] = _no_action
    quota: Callable[[Call, int, int], Callable[[T], None]] = _no_quota
    usage: Callable[[Call, T], Usage] = _no_usage
    usage_in_rows: Callable[[Draft, T], Usage] = lambda _draft, _found: {}
    show: Callable[[Call, int, str], str] = _as_stored
    show_all: Callable[[Call, list[int], list[str]], list[str]] | None = None
    conceal: Conceal | None = None
    decrypted: Callable[[str], str] = str
    authorship: Authorship[T] | None = None
    side_table: SideTable | None = None

    @cached_property
    def kind(self) -> Kind:
        return self.model.KIND

    @property
    def is_shared(self) -> bool:
        """Whether the zones of a federation share its objects."""
        return self.kind.type in scopes.SHARED
