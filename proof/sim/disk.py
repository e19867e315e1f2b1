"""A simulated disk: SQLite in memory, and the states that a crash can leave.

In WAL mode with the shipped settings, a commit is visible at once and durable after the next sync.
A crash keeps any prefix of the unsynced commits. So an image of each is kept, and a crash picks
one.
"""

import errno
import random
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path
from typing import Any, cast

from oned.storage import tables
from oned.storage.connections import SharedConnection

PAGE_BYTES = 1024
SYNC_SECONDS = 0.0005
"""About what a good disk takes for a sync."""

JITTER = 0.5


@dataclass(frozen=True, slots=True)
class Image:
    """The database after one commit, and what Raft needs to know of it.

    Attributes:
        terms: of the log's entries after ``base``, in their order.
    """

    content: bytes = b""
    disk: str = ""
    term: int = 0
    voted_for: int = -1
    base: int = 0
    terms: tuple[int, ...] = ()

    @property
    def last(self) -> int:
        return self.base + len(self.terms)

    def term_at(self, index: int) -> int | None:
        """The term of an entry, None when it is not there or compacted."""
        return self.terms[index - self.base - 1] if self.base < index <= self.last else None

    def holds(self, index: int, term: int) -> bool:
        """Whether the entry is there, or was and is compacted."""
        return index <= self.base or self.term_at(index) == term


NOTHING = Image()


class Disk:
    """One disk.

    Attributes:
        durable: the image that survives any crash.
        unsynced: the images of later commits, oldest first.
        full: writes fail (ENOSPC).
        broken: syncs fail (EIO), and it is unknown what they have kept.
        sync_failed: a sync has failed, and the database has not been reopened since.
        lying: syncs succeed without syncing; ``durable`` is the claim, ``kept`` the truth.
        rotten: its content is corrupt.
        sync_seconds: the typical duration of a sync.
        jitter: the share of that by which a sync may be shorter or longer.
        stuck: no sync returns.
        lost: what it held, or claimed to, each time that it was wiped or rolled back.
        foreign: its content is not the zone's.
        forgetful: it has lost data that it had acknowledged.
        altered: a row has changed silently, with no trace in the file.
    """

    def __init__(self, chance: random.Random) -> None:
        self.durable = NOTHING
        self.unsynced: list[Image] = []
        self.full = self.broken = self.sync_failed = self.lying = False
        self.rotten = self.foreign = self.forgetful = self.altered = False
        self.kept = NOTHING
        self.lost: list[Image] = []
        self.sync_seconds = SYNC_SECONDS
        self.jitter = JITTER
        self.stuck = False
        self.connection: Connection | None = None
        self.on_commit: Callable[[Image, Image], None] = lambda _before, _image: None
        self._chance = chance

    @property
    def newest(self) -> Image:
        return self.unsynced[-1] if self.unsynced else self.durable

    def work_seconds(self, chance: random.Random | None = None) -> float:
        """How long the next piece of work takes."""
        drawn = (chance or self._chance).random()
        return self.sync_seconds * (1 - self.jitter + 2 * self.jitter * drawn)

    def sync(self) -> None:
        """Make all commits durable.

        Raises:
            OSError: the sync failed, and it is unknown which commits are durable.
        """
        if self.broken:
            self.sync_failed = True
            raise OSError(errno.EIO, "Input/output error")
        self.durable, self.unsynced = self.newest, []
        if not self.lying:
            self.kept = self.durable

    def crash(self, *, power_lost: bool, truly: bool = False) -> None:
        """Keep a random prefix of the unsynced commits after a power failure, else all of them.

        A killed process's commits are still in the page cache. With ``truly``, a lying disk also
        loses commits that it claimed to have synced.
        """
        count = len(self.unsynced)
        survivor = self._chance.randint(0, count) if power_lost else count
        if survivor:
            self.durable = self.unsynced[survivor - 1]
        if power_lost and truly and self.lying:
            self.forgetful = self.forgetful or self.durable is not self.kept
            self.lost.append(self.durable)
            self.durable = self.kept
        self.kept = self.durable
        self.unsynced, self.connection, self.sync_failed = [], None, False

    def mend(self) -> None:
        """The disk works again."""
        self.full = self.broken = self.lying = self.stuck = False
        self.kept = self.durable
        self.jitter = JITTER
        self.sync_seconds = SYNC_SECONDS

    def wipe(self) -> None:
        """Replace the disk with an empty one."""
        self.lost.append(self.durable)
        self.durable = self.kept = NOTHING
        self.rotten = self.foreign = self.forgetful = self.altered = False
        self.unsynced, self.connection, self.sync_failed = [], None, False

    def roll_back(self, image: Image) -> None:
        """Replace the disk's content with an older image."""
        self.lost.append(self.durable)
        self.durable = self.kept = image
        self.forgetful = True

    def edit(self, *statements: str) -> None:
        """Change the content behind the back of the servers, while none runs here."""
        connection = in_memory()
        connection.deserialize(self.durable.content)
        for statement in statements:
            connection.execute(statement)
        self.durable = self.kept = replace(self.durable, content=connection.serialize())

    def alter(self) -> None:
        """Change a letter in a row; seen by all who read it after the next commit."""
        assert self.connection is not None
        self.connection.query("UPDATE group_pool SET body=replace(body, 'users', 'userz')")
        self.altered = True

    def rot(self, chance: random.Random) -> None:
        """Flip one bit of one record of the log, if there is any."""
        connection = in_memory()
        connection.deserialize(self.durable.content or empty_content())
        rows = connection.execute("SELECT log_index, sqlcmd FROM logdb ORDER BY log_index")
        records = [row for row in rows.fetchall() if row[1]]
        if records:
            index, text = chance.choice(records)
            data = bytearray(text.encode())
            data[chance.randrange(len(data))] ^= 1 << chance.randrange(7)
            connection.execute(
                "UPDATE logdb SET sqlcmd=? WHERE log_index=?", (data.decode(), index)
            )
            self.rotten = True
            self.durable = self.kept = replace(self.durable, content=connection.serialize())

    def committed(self) -> None:
        connection = self.connection
        assert connection is not None
        before, image = self.newest, _look(connection, self.newest)
        self.unsynced.append(image)
        self.on_commit(before, image)


def _look(connection: Connection, before: Image) -> Image:
    facts = dict(connection.query("SELECT name, value FROM raft_state"))
    base = int(facts["base_index"])
    if connection.log_cut or base != before.base:
        rows = connection.query("SELECT term FROM logdb ORDER BY log_index")
        terms = tuple(row[0] for row in rows)
    else:
        rows = connection.query("SELECT term FROM logdb WHERE log_index>?", before.last)
        terms = before.terms + tuple(row[0] for row in rows)
    connection.log_cut = False
    return Image(
        connection.serialize(),
        facts["disk"],
        int(facts["term"]),
        int(facts["voted_for"]),
        base,
        terms,
    )


class _Disposable(sqlite3.Connection):
    def __del__(self) -> None:
        self.close()


def in_memory() -> sqlite3.Connection:
    """Return an empty database that needs no closing, since a simulated crash closes nothing."""
    return sqlite3.connect(
        ":memory:", isolation_level=None, check_same_thread=False, factory=_Disposable
    )


class Connection(SharedConnection):
    """The one connection to a disk's database; commits are seen, and refused when it is full."""

    disk: Disk
    log_cut = True

    def execute(self, sql: str, parameters: Any = (), /) -> sqlite3.Cursor:
        if sql == "COMMIT":
            if self.disk.full:
                error = sqlite3.OperationalError("database or disk is full")
                error.sqlite_errorcode = sqlite3.SQLITE_FULL
                raise error
            cursor = super().execute(sql)
            self.disk.committed()
            return cursor
        if sql.startswith("DELETE FROM logdb"):
            self.log_cut = True
        return super().execute(sql, parameters)

    def query(self, sql: str, *parameters: object) -> list[Any]:
        return super().execute(sql, parameters).fetchall()

    def close(self) -> None:
        """Kept open: readers and the writer are this one connection."""

    def __del__(self) -> None:
        sqlite3.Connection.close(self)


class Pinned:
    """A connection and its cursor, which read one image and return its texts as bytes.

    A new connection must parse the schema, which is slow. So the server's own connection answers
    while it holds the same bytes.
    """

    def __init__(self, own: sqlite3.Connection, content: bytes) -> None:
        self._own = self._source = own
        self._content = content
        self._rows: Iterator[Any] = iter(())

    def execute(self, sql: str, parameters: Any = (), /) -> Pinned:
        if self._source is self._own and self._own.serialize() != self._content:
            self._source = in_memory()
            self._source.deserialize(self._content)
        factory, self._source.text_factory = self._source.text_factory, bytes
        try:
            self._rows = iter(self._source.execute(sql, parameters).fetchall())
        finally:
            self._source.text_factory = factory
        return self

    def __iter__(self) -> Iterator[Any]:
        return self._rows

    def fetchone(self) -> Any:
        return next(self._rows, None)

    def close(self) -> None:
        if self._source is not self._own:
            self._source.close()


@lru_cache(maxsize=1)
def empty_content() -> bytes:
    """A database with all tables and no rows."""
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.execute(f"PRAGMA page_size={PAGE_BYTES}")
        for statement in tables.CREATE:
            connection.execute(statement)
        return connection.serialize()


class Engine:
    """Replaces ``oned.storage.engine.SQLiteEngine`` with a simulated disk.

    Attributes:
        has_failed: set by the store when it closes the database, and by a failed sync.
    """

    def __init__(self, disk: Disk, path: Path) -> None:
        self.path = path
        self.has_failed = False
        self._disk = disk

    def open(self) -> SharedConnection:
        """What the disk holds; after a sync that failed, any commit may be the last."""
        disk = self._disk
        if disk.broken:
            raise OSError(errno.EIO, "Input/output error")
        if disk.sync_failed:
            disk.crash(power_lost=True)
        connection = sqlite3.connect(
            ":memory:", isolation_level=None, check_same_thread=False, factory=Connection
        )
        connection.deserialize(disk.newest.content or empty_content())
        connection.disk = disk
        disk.connection = connection
        return connection

    def connect(self) -> SharedConnection:
        assert self._disk.connection is not None
        return self._disk.connection

    def read_back(self) -> sqlite3.Connection:
        return cast("sqlite3.Connection", Pinned(self.connect(), self._disk.newest.content))

    def forget_cache(self, *, restart: bool) -> None:
        pass

    def sync(self) -> None:
        self.has_failed |= self._disk.broken
        self._disk.sync()

    def require_room(self) -> None:
        if self._disk.full:
            raise OSError(errno.ENOSPC, "No space left on device")

    def erase_wal(self) -> bool:
        return True

    def checkpoint(self) -> bool:
        return True

    def close(self) -> None:
        pass

    def put_aside(self, *, foreign: bool = False) -> Path:  # noqa: ARG002
        self._disk.wipe()
        return self.path
