"""Shows the references of an object that cannot be used, in its TEMPLATE_WARNING.

They are looked up when the object is read, so deleting or renaming their target searches no table.
"""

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
    """Register ``find`` to detect the unusable references in objects of ``model``.

    Its warnings appear in ``one.<noun>.info``, and in the replies of the methods that write the
    template.
    """
    _FINDERS[model] = find
    methods = {f"one.{noun}.{verb}" for verb in _WRITES}

    @WRITTEN.of(model)
    def tell_caller(draft: Draft, written: PoolObject) -> None:
        """Warn the client of the unusable references in ``written``, an object about to be stored.

        Also remove earlier warnings of this kind from its template. This acts only in the
        resource's own methods that create or update the object (``_WRITES``).
        """
        if draft.call.method in methods:
            _forget_shown(written)
            draft.call.warn(*_lines(draft.call, model, written.body()))


def shown(call: Call, model: type[PoolObject], body: str) -> str:
    """Return an object's XML with warnings added about its unusable references."""
    if not (lines := _lines(call, model, body)):
        return body
    parsed = model.parse(body)
    checks.warn(parsed.template, *lines)
    return parsed.body()


def _lines(call: Call, model: type[PoolObject], body: str) -> list[str]:
    """Return a warning for each unusable reference in an object's XML, up to ``warnings.MOST``."""
    problems = _FINDERS[model](call, body) if model in _FINDERS else ()
    return [_PREFIX + problem for problem in islice(problems, warnings.MOST)]


def _forget_shown(written: PoolObject) -> None:
    """Remove the warnings about unusable references from an object's template.

    They must not be stored, but clients send back the template that they were shown.
    """
    if _PREFIX in (text := written.template.get(warnings.ATTRIBUTE)):
        written.template.remove(warnings.ATTRIBUTE)
        checks.warn(written.template, *(line for line in text.splitlines() if _PREFIX not in line))
