"""Open orders: what hosts have to do, written in the same entry as the state that waits for it.

An object has at most one open order for each host. The entry that records its result deletes it.
"""

import json
from typing import NamedTuple, Self

import msgspec

from oned.agent.protocol import Order
from oned.model.tables.attributes import Attribute
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table

TABLE = "open_orders"
ROWS = Table(TABLE, Attribute, shared=False)

SSH = "ssh"
DUMMY = "dummy"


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
        operation: the id of the VM's operation, with its ``step`` and the ``host_id``.
    """

    kind: str
    oid: int
    target: Target
    since: int
    order: Order
    purpose: str = ""
    operation: int = 0
    step: str = ""
    host_id: int = -1

    @classmethod
    def parse(cls, body: str) -> Self:
        try:
            fields = msgspec.json.decode(body)
        except msgspec.DecodeError:  # The slower library also reads lone surrogates.
            fields = json.loads(body)
        return cls(**fields | {"target": Target(*fields["target"])})

    def row(self, key: str) -> Attribute:
        """Encode the order as a JSON row named ``key``.

        Unused operation fields are left out.
        """
        fields = self._asdict()
        if self.host_id == -1:
            del fields["operation"], fields["step"], fields["host_id"]
        try:
            return Attribute(key, msgspec.json.encode(fields).decode())
        except UnicodeEncodeError, TypeError:  # a lone surrogate, or a subclass of ``str``
            return Attribute(key, json.dumps(fields, separators=(",", ":")))


def name(kind: str, oid: int) -> str:
    """Return the row key of an object's open order, such as "image-3"."""
    return f"{kind.lower()}-{oid}"


def load(reader: Reader, kind: str, oid: int) -> OpenOrder | None:
    """Return the open order that is stored under an object's key, or None."""
    row = ROWS.get(reader, name(kind, oid))
    return OpenOrder.parse(row.body) if row else None
