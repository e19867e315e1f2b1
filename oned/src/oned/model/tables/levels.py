"""The level of a zone: the stored formats that all of its servers understand.

A level covers tables, XML elements, states, actions, and the kinds of operations and orders. A
server creates the tables of a new level empty. The leader raises the level with one log entry, once
all members support it. Until then it writes only the formats of the present level, and refuses
calls that need more, so an upgrade can be rolled back.

A zone below the *floor* serves nothing until ``oned.conversion`` has raised it. So no feature asks
for the floor, or for a lower level.
"""

import re
from collections.abc import Mapping
from enum import IntEnum
from functools import lru_cache

from oned.base import constants
from oned.base.constants import LEVEL
from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Statement


class Level(IntEnum):
    """The levels from the floor on.

    A released one never changes: a new stored format needs the next.
    """

    MAINTENANCE = 8
    """Trusted SSH host keys, the maintenance of hosts, and moves between kinds of datastores."""
    SAFE_DEFAULTS = 9
    """Plain HTTP ends, the archive is sealed, and credentials are protected."""


FIRST = 1
"""The level of a database, a Raft configuration or a peer that names none."""
FLOOR = constants.FLOOR
LATEST = max(Level).value

HELD = attributes.Attribute("ONED_LEVEL_HELD", "yes")
"""The row that keeps the level from being raised."""

CONVERTS = f"floor-{FLOOR}"
"""The capability of servers that are closed below the floor. Release 0.7 serves at any level."""

_SUPPORTED = re.compile(r"level-(\d{1,9})")


def of(reader: Reader) -> int:
    """The zone's level."""
    return int(attributes.read(reader, LEVEL) or FIRST)


def is_held(reader: Reader) -> bool:
    """Return True if an administrator keeps the level from being raised, to allow a rollback."""
    return attributes.read(reader, HELD.name) is not None


def supports(latest: int) -> tuple[str, ...]:
    """Return the capability names by which a server announces its highest level, ``latest``, to
    peers.

    A server that converts zones to the floor also announces ``CONVERTS``.
    """
    return (f"level-{latest}", CONVERTS)


@lru_cache(maxsize=16)  # asked for every message
def supported(names: tuple[str, ...]) -> int:
    """Return the highest level in a peer's capability ``names``, such as "level-4"; 1 if none."""
    matches = (_SUPPORTED.fullmatch(name) for name in names)
    return max((int(match[1]) for match in matches if match), default=FIRST)


def lagging(known: Mapping[str, int], wanted: int) -> tuple[str, ...]:
    """Return the sorted names of the servers whose level in ``known`` is below ``wanted``."""
    return tuple(sorted(name for name, level in known.items() if level < wanted))


def reached(level: int) -> tuple[Statement, ...]:
    """Return the statements that set the zone's level. The first level needs none."""
    return attributes.put(LEVEL, str(level)) if level > FIRST else ()
