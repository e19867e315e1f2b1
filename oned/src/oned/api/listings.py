"""Reads lists in parts, so that a long one need not fit into memory."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from contextlib import closing
from dataclasses import replace
from itertools import islice

from oned.api.xmlrpc import PIECE
from oned.model.calls.failures import internal_error
from oned.model.calls.slices import Unfinished
from oned.model.common.lists import Listing, Stream
from oned.model.tables.entry import Reader, Row

LIST_MAX = 256 * 2**20
"""Maximum characters of a list, for methods that support ranges or pages."""

CHUNK = PIECE * 3 // 4
"""Characters of rows that are rendered at a time. The margin lets most chunks fit one piece."""

_SHORT_PARTS = 5
"""A stream with fewer parts, counting its two tags, is answered as one string."""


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
        with closing(self._reader.scan(*listing.chosen.objects())) as rows:
            is_last = False
            while not is_last:
                found, is_last = chunk(rows)
                for run in listing.runs(found, CHUNK):
                    yield from _shown(listing, run)
        yield f"{listing.ending}</{root}>"

    def short(self) -> str | None:
        """Return the whole list, or None if its rows are longer than one chunk.

        From then on, a long page begins with the object that it begins with now.
        """
        listing = self._listing
        found, is_last = first_rows(self._reader, listing)
        if not is_last:
            self._listing = replace(listing, chosen=listing.chosen.starting_at(found[0][0]))
            return None
        root = listing.chosen.kind.pool_root
        return f"<{root}>{listing.show(found)}{listing.ending}</{root}>"

    def size(self) -> int:
        """Return the bytes of its stored bodies."""
        return int(self._reader.rows(*self._listing.chosen.size())[0][0] or 0)


class LongStream:
    """A computed answer within its root element. Each iteration computes it again."""

    def __init__(self, stream: Stream) -> None:
        self._stream = stream

    def __iter__(self) -> Iterator[str]:
        return self._parts()

    def _parts(self) -> Generator[str, None, None]:
        yield f"<{self._stream.root}>"
        yield from self._stream.parts()
        yield f"</{self._stream.root}>"

    def short(self) -> str | None:
        """Return the whole answer, or None if it takes too long to compute at once."""
        with closing(self._parts()) as parts:
            first = list(islice(parts, _SHORT_PARTS))
        return "".join(first) if len(first) < _SHORT_PARTS else None


def _shown(listing: Listing, found: list[Row]) -> Iterator[str]:
    """Render rows, with an empty part for each pause that this needs."""
    while True:
        try:
            text = listing.show(found)
        except Unfinished as unfinished:
            yield ""
            yield from ("" for _ in unfinished.rest)
        else:
            yield text
            return


def chunk(rows: Iterator[Row], characters: int = CHUNK) -> tuple[list[Row], bool]:
    """Read rows until they fill a chunk. Also return whether they ran out first."""
    found = []
    size = 0
    for row in rows:
        found.append(row)
        size += len(str(row[1]))
        if size >= characters:
            return found, False
    return found, True


def first_rows(reader: Reader, listing: Listing, characters: int = CHUNK) -> tuple[list[Row], bool]:
    """Read a list's first chunk, counting what is joined. Also return whether that is all."""
    with closing(reader.scan(*listing.chosen.objects())) as rows:
        found, is_last = chunk(rows, characters)
        is_last = is_last or next(rows, None) is None
    first = next(listing.runs(found, characters))
    return first, is_last and len(first) == len(found)


def read(listing: Listing | Stream, reader: Reader) -> str | LongList | LongStream:
    """Return a short list as a string, and a long one as a stream.

    Raises:
        Failure: the list is too long, and the caller can request it in pages.
    """
    if isinstance(listing, Stream):
        stream = LongStream(listing)
        return stream.short() or stream
    found = LongList(listing, reader)
    short = found.short()
    if short is not None:
        return short
    if listing.has_parts and (size := found.size()) > LIST_MAX:
        raise internal_error(
            f"The list has {size >> 20} MiB, and an answer {LIST_MAX >> 20} at most:"
            " ask for a part of it, by its range of IDs or as a page"
        )
    return found
