"""Keeps an unsafe default for the stored objects whose traffic the safe one would cut.

A *former default* is what applied before ``Level.SAFE_DEFAULTS``. A data migration lists it in the
attribute FORMER_DEFAULTS of each object that depends on it, and so does the import. It also applies
to all objects that the migration has yet to visit. An update that removes it from the list ends it.
"""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from oned.model.calls.call import Call
from oned.model.calls.data_migrations import DECLARED, DataMigration
from oned.model.calls.draft import UPDATED, Draft
from oned.model.calls.failures import internal_error, unauthorized
from oned.model.pools import objects
from oned.model.pools.objects import PoolObject
from oned.model.tables.levels import Level
from oned.template import Template

ATTRIBUTE = "FORMER_DEFAULTS"

_DECLARED: defaultdict[type[PoolObject], dict[str, FormerDefault[Any]]] = defaultdict(dict)


@dataclass(frozen=True)
class FormerDefault[T: PoolObject]:
    """One default that has changed. Declare it beside the code that asks ``applies``.

    Attributes:
        name: the word in FORMER_DEFAULTS. It is stored, so it never changes.
        model: the objects that may keep it.
        effect: what it means, as a sentence for the standing problem.
        is_needed: returns True if the safe default could cut the traffic of an object's guests.
            It must accept any stored object, also one that was imported read-only.
        otherwise: gives the safe default to an object that does not need this one, if that has to
            be stored. It returns True if it changed the object.
    """

    name: str
    model: type[T]
    effect: str
    is_needed: Callable[[Call, T], bool]
    otherwise: Callable[[Call, T], bool] = lambda _call, _found: False

    def __post_init__(self) -> None:
        """Register the default. The first of a model adds that pool to the migration."""
        if not _DECLARED[self.model]:
            step = partial(_migrate, self.model)
            DataMigration(_migration(self.model), self.model.KIND.rows, step, Level.SAFE_DEFAULTS)
            UPDATED.of(self.model, is_first=True)(_check_update)
        _DECLARED[self.model][self.name] = self

    def applies(self, call: Call, found: T) -> bool:
        """Return True if the object has this default, and False if it has the safe one."""
        return self.name in listed(found.template) or not _is_visited(call, found)

    def has_ended(self, former: T | None, found: T) -> bool:
        """Return True if the stored ``former`` lists this default, and ``found`` does not."""
        return former is not None and self in kept(former) and self not in kept(found)


def listed(template: Template) -> set[str]:
    """Return the names in a template's FORMER_DEFAULTS."""
    return set(template.get(ATTRIBUTE).upper().replace(",", " ").split())


def kept(found: PoolObject) -> list[FormerDefault[Any]]:
    """Return the former defaults that an object lists."""
    names = listed(found.template)
    return [default for name, default in _DECLARED[type(found)].items() if name in names]


def drop(found: PoolObject, default: FormerDefault[Any]) -> None:
    """Remove a former default from an object's list, because it has lost its effect."""
    if default.name in (names := listed(found.template)):
        found.template.remove(ATTRIBUTE)
        if others := sorted(names - {default.name}):
            found.template.set(ATTRIBUTE, ",".join(others))


def write(call: Call, found: PoolObject) -> bool:
    """List the former defaults that an object needs, and give it the safe ones for the rest.

    Returns True if the object changed.
    """
    names = listed(found.template)
    declared = _DECLARED[type(found)].values()
    needed = {it.name for it in declared if it.name not in names and it.is_needed(call, found)}
    if needed:
        found.template.set(ATTRIBUTE, ",".join(sorted(names | needed)))
    unneeded = [it for it in declared if it.name not in names | needed and not found.read_only]
    changes = [it.otherwise(call, found) for it in unneeded]
    return bool(needed) or any(changes)


def check(call: Call, found: PoolObject, old: Template) -> None:
    """Refuse the names that an object lists beyond those in ``old``, if they are unknown.

    Only administrators may add any.
    """
    added = listed(found.template) - listed(old)
    if added and not call.caller.is_admin:
        raise unauthorized(
            call.caller.uid, f"Only group oneadmin may add to {ATTRIBUTE}", attribute=ATTRIBUTE
        )
    if added - (known := _DECLARED[type(found)].keys()):
        raise internal_error(
            f"{ATTRIBUTE} must be a list of {', '.join(sorted(known))}", attribute=ATTRIBUTE
        )


def _check_update(draft: Draft, found: PoolObject) -> None:
    """Check an updated object's FORMER_DEFAULTS against the stored ones.

    It cannot be set below ``Level.SAFE_DEFAULTS``, because the migration would overrule it.
    """
    if ATTRIBUTE in found.template:
        old = draft.call.view(type(found), found.oid).template
        if ATTRIBUTE not in old:
            draft.call.require(Level.SAFE_DEFAULTS, ATTRIBUTE)
        check(draft.call, found, old)


def _migration(model: type[PoolObject]) -> str:
    """Return the name under which the migration's progress through a pool is stored."""
    return f"former-defaults-{model.KIND.root.lower()}"


def _migrate(model: type[PoolObject], draft: Draft, oid: int) -> None:
    """Store the former defaults that object ``oid`` needs, unless it is gone."""
    if objects.exists(draft.call.reader, model.KIND, oid):
        found = draft.call.load(model, oid)
        if write(draft.call, found):
            draft.update(found)


def _is_visited(call: Call, found: PoolObject) -> bool:
    """Return True if the migration has passed the object, or has ended."""
    return DECLARED[_migration(type(found))].has_visited(call, found.oid)
