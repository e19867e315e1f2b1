"""Stores typed values as JSON in ``system_attributes``, a table that every zone level has.

A ``JsonRows`` is like a dictionary: each value is a row, whose name is a common prefix plus the
key.
"""

import msgspec

from oned.model.calls.draft import Draft
from oned.model.tables import attributes, rows
from oned.model.tables.attributes import Attribute
from oned.model.tables.entry import Reader

_NAMES = rows.loose(
    attributes.TABLE, "SELECT name FROM system_attributes WHERE name BETWEEN ? AND ?"
)
_BODIES = rows.loose(
    attributes.TABLE, "SELECT body FROM system_attributes WHERE name BETWEEN ? AND ?"
)


class JsonRows[V]:
    """The rows whose names begin with ``prefix``. Only ``get`` waits for pending changes."""

    def __init__(self, prefix: str, value_type: type[V]) -> None:
        self._prefix = prefix
        self._decoder = msgspec.json.Decoder(value_type)

    def name(self, key: object) -> str:
        """Return the name of the row for ``key``."""
        return f"{self._prefix}{key}"

    def get(self, reader: Reader, key: object = "") -> V | None:
        """Return the value stored under ``key``, or None."""
        return self._decode(attributes.ROWS.get(reader, self.name(key)))

    def keys(self, reader: Reader) -> list[str]:
        """Return all stored keys, without the prefix. This does not wait for pending changes."""
        names = reader.rows(*_NAMES(self.name(""), self.name("~")))
        return [str(name).removeprefix(self._prefix) for (name,) in names]

    def values(self, reader: Reader) -> list[V]:
        """Return all stored values. This does not wait for pending changes."""
        bodies = reader.rows(*_BODIES(self.name(""), self.name("~")))
        return [self._decoder.decode(str(body)) for (body,) in bodies]

    def drafted(self, draft: Draft, key: object = "") -> V | None:
        """Return the value under ``key`` after the draft's writes, or None."""
        return self._decode(draft.get(attributes.ROWS, self.name(key)))

    def put(self, draft: Draft, key: object, value: V | None) -> None:
        """Write ``value`` under ``key`` in the draft, unless it is unchanged.

        None deletes the row.
        """
        name = self.name(key)
        if value is None:
            draft.delete(attributes.ROWS, name)
            return
        row = Attribute(name, msgspec.json.encode(value).decode())
        if row != draft.get(attributes.ROWS, name):
            draft.put(attributes.ROWS, row)

    def _decode(self, row: Attribute | None) -> V | None:
        return None if row is None else self._decoder.decode(row.body)
