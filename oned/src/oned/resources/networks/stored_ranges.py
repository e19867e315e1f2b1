"""Reads the address ranges of a large network on demand: most calls need one of them, or none."""

from collections.abc import Iterator, MutableSequence, Sequence
from typing import Any, cast

from oned.model.pools import markup
from oned.resources.networks.ranges import Range
from oned.template import Vector
from oned.template.xml import parse_stored


class StoredRanges(MutableSequence[Range]):
    """A list of ranges. Each stays the text that was stored until it is used."""

    def __init__(self, texts: Sequence[str], ids: Sequence[str]) -> None:
        """Keep the unparsed ``<AR>`` elements ``texts``, with the AR_ID of each in ``ids``."""
        self._items: list[Any] = list(texts)
        self._ids = list(map(int, ids))

    @classmethod
    def split(cls, content: str) -> StoredRanges | None:
        """Split the content of AR_POOL into unparsed ranges.

        Returns None unless it has the exact form that ``Range.stored`` writes.
        """
        texts_and_ids = markup.split_vectors(content, "AR", "AR_ID")
        return cls(*texts_and_ids) if texts_and_ids else None

    def find(self, range_id: int) -> Range | None:
        return self[self._ids.index(range_id)] if range_id in self._ids else None

    def stored(self) -> str:
        """Return the ranges' ``<AR>`` elements, reusing the text of those never parsed."""
        return "".join([it if it.__class__ is str else it.stored() for it in self._items])

    def __getitem__(self, index: Any) -> Any:
        """Return a range or a list of ranges, parsing and caching them on first use."""
        if isinstance(index, slice):
            return list(self)[index]
        if isinstance(item := self._items[index], str):
            item = self._items[index] = Range.read(cast("Vector", parse_stored(item)[0].value))
        return item

    def __iter__(self) -> Iterator[Range]:
        if unread := [at for at, it in enumerate(self._items) if it.__class__ is str]:
            parsed = parse_stored("".join([self._items[at] for at in unread]))
            for at, attribute in zip(unread, parsed, strict=True):
                self._items[at] = Range.read(dict(cast("Vector", attribute.value).items()))
        return iter(self._items)

    def __setitem__(self, index: Any, value: Any) -> None:
        self._items[index], self._ids[index] = value, value.id

    def __delitem__(self, index: int | slice) -> None:
        del self._items[index], self._ids[index]

    def __len__(self) -> int:
        return len(self._items)

    def insert(self, index: int, value: Range) -> None:
        self._items.insert(index, value)
        self._ids.insert(index, value.id)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Sequence) and list(self) == list(other)

    __hash__ = None  # type: ignore[assignment]  # mutable
