"""The level of a zone: which resources all of its servers know.

A release creates the tables of new resources in each database, empty. They belong to the zone from
the moment when one entry of the log raises its level, with their counters and first objects: rows
only, which every server can apply. Its leader proposes that when all members run a release that
knows them. Until then the former release can be started again, calls that need them are refused,
and no part of these calls reaches a server that would not understand it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache

from oned.constants import LEVEL
from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Statement

FIRST = 1

_HELD = "ONED_LEVEL_HELD"
_SUPPORTED = re.compile(r"level-(\d{1,9})")


def of(reader: Reader) -> int:
    """The zone's level."""
    return int(attributes.read(reader, LEVEL) or FIRST)


def is_held(reader: Reader) -> bool:
    """Whether an administrator wants to be able to go back to the former release."""
    return attributes.read(reader, _HELD) is not None


def hold(reader: Reader, *, held: bool) -> tuple[Statement, ...]:
    """Keep the level from being raised, or no longer."""
    if held == is_held(reader):
        return ()
    put = attributes.put(_HELD, "yes")
    return put if held else put[:1]


def supports(latest: int) -> tuple[str, ...]:
    """What a server says in its greeting."""
    return (f"level-{latest}",) if latest > FIRST else ()


@lru_cache(maxsize=16)  # asked for every message
def supported(names: tuple[str, ...]) -> int:
    """The level that a server knows, by its greeting."""
    found = (_SUPPORTED.fullmatch(name) for name in names)
    return max((int(match[1]) for match in found if match), default=FIRST)


def lagging(known: Mapping[str, int], wanted: int) -> tuple[str, ...]:
    """The servers, by name, that do not know a level."""
    return tuple(sorted(name for name, level in known.items() if level < wanted))


def reached(level: int) -> tuple[Statement, ...]:
    """The zone has this level from now on."""
    return attributes.put(LEVEL, str(level)) if level > FIRST else ()
