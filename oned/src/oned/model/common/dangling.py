"""Shows the references of an object that cannot be used, in its TEMPLATE_WARNING.

They are looked up when the object is read, so deleting or renaming their target searches no table.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice

from oned.model.calls.call import Call
from oned.model.calls.draft import WRITTEN, Draft
from oned.model.common import checks
from oned.model.pools.objects import PoolObject
from oned.template import warnings

Finder = Callable[[Call, str], Iterable[str]]
"""Describes each unusable reference in a stored body."""

_PREFIX = "Unusable reference: "
_WRITES = ("allocate", "update", "add_ar", "update_ar", "roleadd", "roleupdate")
"""Not ``clone``: the images that it creates cannot be looked up yet."""
_FINDERS: dict[type[PoolObject], Finder] = {}


def declare(model: type[PoolObject], noun: str, find: Finder) -> None:
    """Warn in ``one.<noun>.info``, and in the answers to the methods that write its template."""
    _FINDERS[model], methods = find, {f"one.{noun}.{verb}" for verb in _WRITES}

    @WRITTEN.of(model)
    def tell_caller(draft: Draft, found: PoolObject) -> None:
        if draft.call.method in methods:
            _forget_shown(found)
            draft.call.warn(*_lines(draft.call, model, found.body()))


def shown(call: Call, model: type[PoolObject], body: str) -> str:
    """Add the warnings to a stored body."""
    if not (lines := _lines(call, model, body)):
        return body
    found = model.parse(body)
    checks.warn(found.template, *lines)
    return found.body()


def _lines(call: Call, model: type[PoolObject], body: str) -> list[str]:
    found = _FINDERS[model](call, body) if model in _FINDERS else ()
    return [_PREFIX + each for each in islice(found, warnings.MOST)]


def _forget_shown(found: PoolObject) -> None:
    """Clients send back what they were shown."""
    if _PREFIX in (text := found.template.get(warnings.ATTRIBUTE)):
        found.template.remove(warnings.ATTRIBUTE)
        checks.warn(found.template, *(it for it in text.splitlines() if _PREFIX not in it))
