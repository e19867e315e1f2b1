"""Reads lists in parts, so that a long one need not fit into memory."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from contextlib import closing

from oned.api.xmlrpc import PIECE
from oned.model.calls.failures import internal_error
from oned.model.common.lists import Listing
from oned.model.tables.entry import Reader, Row

LIST_MAX = 256 * 2**20
"""Maximum characters of a list, for methods that support ranges or pages."""


class LongList:
    """A streamed list. Each iteration reads it again, from one consistent snapshot."""

    def __init__(self, listing: Listing, reader: Reader) -> None:
        self._listing = listing
        self._reader = reader

    def __iter__(self) -> Iterator[str]:
        return self.parts()

    def parts(self) -> Generator[str, None, None]:
        """Yield the list in chunks. Close the generator to stop early."""
        listing = self._listing
        root = listing.chosen.kind.pool_root
        yield f"<{root}>"
        found: list[Row] = []
        size = 0
        with closing(self._reader.scan(*listing.chosen.objects())) as rows:
            for row in rows:
                found.append(row)
                size += len(str(row[1]))
                if size >= PIECE:
                    yield listing.show(found)
                    found, size = [], 0
        yield f"{listing.show(found)}{listing.ending}</{root}>"

    def short(self) -> str | None:
        """Return the whole list, or None if it is longer than one chunk."""
        parts = []
        size = 0
        with closing(self.parts()) as reading:
            for part in reading:
                parts.append(part)
                size += len(part)
                if size > PIECE:
                    return None
        return "".join(parts)


def read(listing: Listing, reader: Reader) -> str | LongList:
    """Return a short list as a string, and a long one as a stream.

    Raises:
        Failure: the list is too long, and the caller can request it in pages.
    """
    found = LongList(listing, reader)
    short = found.short()
    if short is not None:
        return short
    if listing.has_parts:
        ((size,),) = reader.rows(*listing.chosen.size())
        if int(size or 0) > LIST_MAX:
            raise internal_error(
                f"The list has {int(size or 0) >> 20} MiB, and an answer {LIST_MAX >> 20} at most:"
                " ask for a part of it, by its range of IDs or as a page"
            )
    return found
