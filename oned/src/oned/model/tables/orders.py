"""Open orders: what hosts have to do, written in the same entry as the state that waits for it.

An object has one open order at most. Its row goes in the entry that records the result.
"""

from __future__ import annotations

import json
from typing import NamedTuple, Self

from oned.agent.protocol import Order
from oned.model.tables import rows
from oned.model.tables.entry import Reader, Statement

TABLE = "open_orders"
LEVEL = 3

SSH, DUMMY = "ssh", "dummy"


class Target(NamedTuple):
    """A host or a storage host, and the driver that reaches it."""

    driver: str
    host: str


class OpenOrder(NamedTuple):
    """An order whose result is not in the log yet.

    Attributes:
        kind: the root element of the object that waits for it, such as ``VM``.
        oid: its id.
        since: seconds since the epoch.
        purpose: what the result is for, where the object's state does not tell.
    """

    kind: str
    oid: int
    target: Target
    since: int
    order: Order
    purpose: str = ""

    @classmethod
    def parse(cls, body: str) -> Self:
        fields = json.loads(body)
        return cls(**fields | {"target": Target(*fields["target"])})

    def insert(self) -> Statement:
        body = json.dumps(self._asdict(), separators=(",", ":"))
        return rows.insert(TABLE, "name", "body")(name(self.kind, self.oid), body)


def name(kind: str, oid: int) -> str:
    """The key of an object's open order."""
    return f"{kind.lower()}-{oid}"


def load(reader: Reader, kind: str, oid: int) -> OpenOrder | None:
    found = reader.rows(*rows.select(TABLE, "body", by="name")(name(kind, oid)))
    return OpenOrder.parse(str(found[0][0])) if found else None


def delete(kind: str, oid: int) -> Statement:
    return rows.delete(TABLE, by="name")(name(kind, oid))
