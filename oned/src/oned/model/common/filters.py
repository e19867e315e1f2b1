"""Filters lists in the database: by ID, name, owner, group, and what a kind adds, such as a type.

A *list filter* has the name of the XML element that it compares, and a set of values. An object
passes if it has one of them. An index serves each filter, so no other object is read.
"""

# ruff: noqa: S608  # names of tables and columns are constants

import json
import re
from collections.abc import Collection, Mapping
from functools import cache
from typing import NamedTuple

from oned.model.access.acl import ObjectType
from oned.model.calls.access import Condition
from oned.model.calls.failures import wrong_parameter
from oned.model.common.lists import Chosen, are_few
from oned.model.pools import paths
from oned.model.pools.objects import MODELS, Kind
from oned.model.tables.entry import Reader

type Wanted = Mapping[str, Collection[int | str]]
"""The values of each list filter, by its name."""

NONE: Wanted = frozendict()

VALUES = "(SELECT value FROM json_each(?))"
"""The SQL for a filter's values."""

_NUMBER = re.compile("-?[0-9]{1,18}")


class Filter(NamedTuple):
    """The SQL of one list filter. Each text contains ``VALUES`` once.

    Attributes:
        test: a condition on a row of the pool.
        ids: a query for the objects that pass, unless that is the pool with ``test``.
    """

    test: str
    ids: str = ""
    is_text: bool = False


_ADDED: dict[ObjectType, dict[str, Filter]] = {}


def declare(kind: Kind, **named: Filter) -> None:
    """Add filters that need other tables than the kind's pool. Call it on import."""
    _ADDED.setdefault(kind.type, {}).update(named)


@cache
def of(object_type: ObjectType) -> dict[str, Filter]:
    """Return the filters for the objects of a type, by name."""
    kind = MODELS[object_type].KIND
    named = {"ID": Filter(f"oid IN {VALUES}"), "NAME": Filter(f"name IN {VALUES}", is_text=True)}
    for letter, owners in (("U", "user_pool"), ("G", "group_pool")):
        column = f"{letter.lower()}id"
        if column.upper() in kind.tags:
            named[column.upper()] = Filter(f"{column} IN {VALUES}")
            by_name = f"{column} IN (SELECT oid FROM {owners} WHERE name IN {VALUES})"
            named[f"{letter}NAME"] = Filter(by_name, is_text=True)
    for tag in kind.filtered_by:
        named[tag] = Filter(f"{paths.number_in_sql(kind, tag)} IN {VALUES}")
    return named | _ADDED.get(object_type, {})


def only(reader: Reader, chosen: Chosen, wanted: Wanted) -> Chosen:
    """Return the part of a selection that passes all filters.

    Raises:
        Failure: the kind has no such filter, or it needs numbers.
    """
    for name, values in wanted.items():
        found, parameters = _bound(chosen.kind, name, values)
        ids = Condition(
            found.ids or chosen.kind.ids_where(found.test, is_live=chosen.is_live), parameters
        )
        is_tested = chosen.is_narrow and not are_few(reader, ids)
        chosen = chosen.where(Condition(found.test, parameters)) if is_tested else chosen.among(ids)
    return chosen


def without(chosen: Chosen, unwanted: Wanted) -> Chosen:
    """Return the part of a selection that passes none of the filters. Raises as ``only`` does."""
    for name, values in unwanted.items():
        found, parameters = _bound(chosen.kind, name, values)
        chosen = chosen.where(Condition(f"NOT ({found.test})", parameters))
    return chosen


def _bound(kind: Kind, name: str, values: Collection[int | str]) -> tuple[Filter, tuple[str]]:
    """Return a kind's filter, and its SQL parameter for ``values``; or raise ``Failure``."""
    known = of(kind.type)
    if name not in known:
        raise wrong_parameter(
            f'A list of {kind.word}s has no filter "{name}", only {", ".join(known)}'
        )
    if known[name].is_text:
        return known[name], (json.dumps([*values]),)
    if not all(isinstance(it, int) or _NUMBER.fullmatch(it) for it in values):
        raise wrong_parameter(f"The filter {name} takes whole numbers")
    return known[name], (str(sorted(map(int, values))),)
