"""Reads and renders XML lists of objects in chunks, so that a long one need not fit in memory.

A ``Listing`` selects rows of a table and renders them. A ``Stream`` computes its text in parts.
"""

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

    def parts(self) -> Generator[str]:
        """Read the rows from the database, and yield the list's XML in chunks, with its root tags.

        Close the generator to stop early.
        """
        listing = self._listing
        root = listing.chosen.kind.pool_root
        yield f"<{root}>"
        with closing(self._reader.scan(*listing.chosen.objects())) as rows:
            is_last = False
            while not is_last:
                chunk_rows, is_last = chunk(rows)
                for run in listing.runs(chunk_rows, CHUNK):
                    yield from _shown(listing, run)
        yield f"{listing.ending}</{root}>"

    def short(self) -> str | None:
        """Return the complete list as XML, or None if its rows are longer than one chunk.

        In the latter case the listing is pinned to its current first object, so that a page still
        begins there when it is streamed.
        """
        listing = self._listing
        rows, is_last = first_rows(self._reader, listing)
        if not is_last:
            self._listing = replace(listing, chosen=listing.chosen.starting_at(rows[0][0]))
            return None
        root = listing.chosen.kind.pool_root
        return f"<{root}>{listing.show(rows)}{listing.ending}</{root}>"

    def size(self) -> int:
        """Return the total size of the listed objects' stored XML, in bytes."""
        return int(self._reader.rows(*self._listing.chosen.size())[0][0] or 0)


class LongStream:
    """A computed answer within its root element. Each iteration computes it again."""

    def __init__(self, stream: Stream) -> None:
        self._stream = stream

    def __iter__(self) -> Iterator[str]:
        return self._parts()

    def _parts(self) -> Generator[str]:
        """Yield the root's opening tag, the computed parts, and the closing tag."""
        yield f"<{self._stream.root}>"
        yield from self._stream.parts()
        yield f"</{self._stream.root}>"

    def short(self) -> str | None:
        """Return the complete answer, or None if it has ``_SHORT_PARTS`` parts or more."""
        with closing(self._parts()) as parts:
            first = list(islice(parts, _SHORT_PARTS))
        return "".join(first) if len(first) < _SHORT_PARTS else None


def _shown(listing: Listing, rows: list[Row]) -> Iterator[str]:
    """Yield the XML of the rows.

    If rendering needs lengthy work first, an empty string is yielded for each step of it, so that
    the sender can let other calls run.
    """
    while True:
        try:
            text = listing.show(rows)
        except Unfinished as unfinished:
            yield ""
            yield from ("" for _ in unfinished.rest)
        else:
            yield text
            return


def chunk(rows: Iterator[Row], characters: int = CHUNK) -> tuple[list[Row], bool]:
    """Read rows until their bodies reach ``characters``. Return them, and True if rows ran out."""
    chunk_rows = []
    size = 0
    for row in rows:
        chunk_rows.append(row)
        size += len(str(row[1]))
        if size >= characters:
            return chunk_rows, False
    return chunk_rows, True


def first_rows(reader: Reader, listing: Listing, characters: int = CHUNK) -> tuple[list[Row], bool]:
    """Return the rows of a list's first chunk, and whether they are the complete list.

    Data that the listing joins to the rows also counts towards ``characters``.
    """
    with closing(reader.scan(*listing.chosen.objects())) as rows:
        chunk_rows, is_last = chunk(rows, characters)
        is_last = is_last or next(rows, None) is None
    first = next(listing.runs(chunk_rows, characters))
    return first, is_last and len(first) == len(chunk_rows)


def read(listing: Listing | Stream, reader: Reader) -> str | LongList | LongStream:
    """Return a short list as an XML string, and a long one as an iterable of XML parts.

    Raises:
        Failure: the list exceeds ``LIST_MAX``, and its API method supports ranges or pages. Other
            lists have no limit.
    """
    if isinstance(listing, Stream):
        stream = LongStream(listing)
        return stream.short() or stream
    long_list = LongList(listing, reader)
    short = long_list.short()
    if short is not None:
        return short
    if listing.has_parts and (size := long_list.size()) > LIST_MAX:
        raise internal_error(
            f"The list has {size >> 20} MiB, and an answer {LIST_MAX >> 20} at most:"
            " ask for a part of it, by its range of IDs or as a page"
        )
    return long_list
