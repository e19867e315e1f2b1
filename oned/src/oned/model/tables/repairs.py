"""The repairs that ``oned.fsck`` proposes, and that the leader carries out.

A repair is worked out on a snapshot and applied later. So it either has guards, which name the rows
that must not have changed, or adds a difference, which stays right whatever other calls add
meanwhile.
"""

import hashlib
from collections.abc import Iterable

import msgspec
from msgspec import Struct

from oned.model.tables.entry import Row, Value

TOKEN = "ONED_REPAIRED"  # noqa: S105  # no secret
"""The row of ``system_attributes`` that changes with each repair and each edit of a body.

Repairs are refused unless they name its value, so that no difference is added twice.
"""

EXISTS = "exists"


def digest(rows: Iterable[Row | str]) -> str:
    """Return a hash of these rows, by which a guard detects that they have changed."""
    return hashlib.sha256(msgspec.json.encode(list(rows))).hexdigest()[:32]


class Guard(Struct, frozen=True):
    """The ``digest`` of the rows whose key begins with ``key``, or ``EXISTS`` for any content."""

    table: str
    key: tuple[Value, ...]
    digest: str


class Put(Struct, frozen=True, tag=True):
    """Insert or replace a row of a table other than a pool."""

    table: str
    row: tuple[Value, ...]


class Delete(Struct, frozen=True, tag=True):
    """Delete a row of a table other than a pool."""

    table: str
    key: tuple[Value, ...]


class Rewrite(Struct, frozen=True, tag=True):
    """Store an object again, with the columns and rows that follow from its body."""

    table: str
    oid: int


class SetText(Rewrite, frozen=True):
    """Replace the text of an element in an object's body."""

    path: str
    text: str


class AddNumber(Rewrite, frozen=True):
    """Add to a number in an object's body."""

    path: str
    amount: int


class SetMember(Rewrite, frozen=True):
    """Add an ID to a list in an object's body, or remove it."""

    path: str
    member: int
    is_listed: bool


class AddUsage(Struct, frozen=True, tag=True):
    """Add a decimal amount to the quota usage of a user or group."""

    table: str
    oid: int
    metric: tuple[str, str, str]
    amount: str


class RaiseCounter(Struct, frozen=True, tag=True):
    """Let a counter of IDs be at least ``last``."""

    name: str
    last: int


type Fix = Put | Delete | Rewrite | SetText | AddNumber | SetMember | AddUsage | RaiseCounter


class Repair(Struct, frozen=True):
    """Fixes that are applied together, if all guards hold."""

    fixes: tuple[Fix, ...]
    guards: tuple[Guard, ...] = ()


class Outcome(Struct, frozen=True):
    """The token for the next call, and whether each repair was applied."""

    token: str
    applied: list[bool]
