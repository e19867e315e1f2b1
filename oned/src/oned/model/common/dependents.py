"""Answers "what uses this?" for every kind of object, for refusals, warnings and the console.

A *dependent* is an object that uses another, the *target*. The dependent's resource declares each
``Dependency``, so the target's resource knows none of them. ``weak_references`` declares those
that are only written in a template.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls import access, wording
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.calls.slices import OBJECT, QUERY, Steps
from oned.model.common.authorship import is_of_administrators
from oned.model.pools.objects import Kind, PoolObject

LIMIT = 1000
"""A search for dependents may stop at this many."""

_NAMED_MAX = 5


@dataclass(frozen=True)
class Dependency:
    """How the objects of one kind use those of another.

    Attributes:
        model: the class of the dependents.
        on: the type of the target.
        find: returns the IDs of a target's dependents. It checks no rights.
        refusal: why the target cannot be deleted, with the fields ``oid``, ``count``, ``names``
            such as " (web and 2 more)", and ``used``, which has the count, the kind and the names.
            If it is empty, the deletion only warns.
        is_one_sided: a dependent needs no consent of the target's owner. So that no tenant can
            block another, it refuses only a caller who may change it, unless it belongs to the
            administrators.
    """

    model: type[PoolObject]
    on: ObjectType
    find: Callable[[Call, Any], Collection[int]]
    refusal: str = ""
    is_one_sided: bool = False


class Use(NamedTuple):
    """The sorted IDs of a target's dependents of one kind."""

    dependency: Dependency
    ids: list[int]


DECLARED: defaultdict[ObjectType, list[Dependency]] = defaultdict(list)
"""The dependencies on each type; ``oned.resources.catalogue`` imports all."""


def declare(*dependencies: Dependency) -> None:
    """Add dependencies to ``DECLARED``."""
    for dependency in dependencies:
        DECLARED[dependency.on].append(dependency)


def find(
    call: Call, target: PoolObject, is_wanted: Callable[[Dependency], object] = bool
) -> list[Use]:
    """Return all that uses ``target``, by the dependencies that pass ``is_wanted``."""
    wanted = filter(is_wanted, DECLARED[target.KIND.type])
    return [Use(each, ids) for each in wanted if (ids := sorted(each.find(call, target)))]


def obstacle(
    call: Call, target: PoolObject, is_wanted: Callable[[Dependency], object] = bool
) -> str:
    """Return why the dependents of ``target`` keep the caller from deleting it, or ""."""
    by_refusal: defaultdict[str, list[Use]] = defaultdict(list)
    for use in find(call, target, lambda each: each.refusal and is_wanted(each)):
        if not use.dependency.is_one_sided or _is_binding(call, use):
            by_refusal[use.dependency.refusal].append(use)
    return " ".join(
        refusal.format(
            oid=target.oid,
            count=_count(uses[0].ids),
            names=_names(call, uses[0]),
            used=describe(call, uses),
        )
        for refusal, uses in by_refusal.items()
    )


def _is_binding(call: Call, use: Use) -> bool:
    """Return True if a dependent is the administrators', or the caller may change one."""
    model = use.dependency.model

    def search(own: Call) -> Steps[bool]:
        """Load one dependent in each step, until one decides the answer."""
        for oid in use.ids:
            if dependent := model.load(own.reader, oid):
                manage = access.needs(Right.MANAGE, dependent, model.KIND, lock=False)
                if is_of_administrators(dependent) or own.may(manage):
                    return True
                yield OBJECT + len(dependent.body())
        return False

    return call.sliced(("binding", model, *use.ids), search)


def refuse(target: PoolObject, reason: str | None) -> None:
    """Raise the ``Failure`` that refuses to delete ``target``, if there is a ``reason``."""
    if reason:
        without_id = re.sub(rf"^\w+ +{target.oid} ", "It ", reason)
        raise action_error(f"Cannot delete {target.KIND.word}. {reason}", reason=without_id)


def warn(call: Call, target: PoolObject) -> None:
    """Tell the caller which objects the deletion of ``target`` leaves with a dangling reference."""
    if uses := find(call, target, lambda each: not each.refusal or each.is_one_sided):
        noun = wording.noun(target.KIND.word)
        call.warn(f"The {noun} {target.name} is still used by {describe(call, uses)}")


def describe(call: Call, uses: Iterable[Use]) -> str:
    """Return a phrase such as "7 VMs (web, db and 5 more) and 1 template".

    All dependents are counted, but only some of those that the caller may see are named.
    """
    by_model: dict[type[PoolObject], Use] = {}
    for dependency, ids in sorted(uses, key=lambda use: use.dependency.model.KIND.type):
        known = by_model[dependency.model].ids if dependency.model in by_model else []
        by_model[dependency.model] = Use(dependency, sorted({*known, *ids}))
    return _joined(
        [
            f"{_count(use.ids)} {wording.noun(model.KIND.word)}{'s' * (len(use.ids) > 1)}"
            + _names(call, use)
            for model, use in by_model.items()
        ]
    )


def _names(call: Call, use: Use) -> str:
    """Return a phrase such as " (web, db and 5 more)", or "" if the caller may see no dependent."""
    names = _visible_names(call, use.dependency.model.KIND, use.ids)
    more = [f"{len(use.ids) - len(names)} more"] if len(use.ids) > len(names) else []
    return f" ({_joined([*names, *more])})" if names else ""


def _visible_names(call: Call, kind: Kind, ids: list[int]) -> list[str]:
    """Return the names of the first few of these objects that the caller may list.

    Where names need not be unique, the ID follows in brackets.
    """

    def select(own: Call) -> Steps[list[str]]:
        """Select the names with one query, which no change makes the call wait for."""
        visible = access.visible(own.caller, kind, own.rules, own.reader)
        named = own.reader.rows(
            f"SELECT oid, name FROM {kind.table} WHERE oid IN (SELECT value FROM json_each(?))"  # noqa: S608
            f" AND ({visible.sql or 1}) ORDER BY oid LIMIT {_NAMED_MAX}",
            (str(ids), *visible.parameters),
        )
        yield QUERY
        return [str(name) if kind.taken_by else f"{name} [{oid}]" for oid, name in named]

    return call.sliced(("names", kind.table, *ids), select)


def _count(ids: list[int]) -> str:
    """Return the number of ``ids``, as a lower bound if the search may have stopped early."""
    return f"{len(ids)}{' or more' * (len(ids) == LIMIT)}"


def _joined(phrases: list[str]) -> str:
    """Join phrases as in "a, b and c"."""
    *first, last = phrases or [""]
    return f"{', '.join(first)} and {last}" if first else last
