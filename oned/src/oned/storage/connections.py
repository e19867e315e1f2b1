"""Opens SQLite connections that any thread may close, or that need no free space."""

import sqlite3
import threading
from functools import partial
from pathlib import Path
from typing import Any


class SharedConnection(sqlite3.Connection):
    """A connection that one thread may close while another one reads.

    Attributes:
        lock: hold it for each call that runs SQL. Closing during one would crash the process.
    """

    def __init__(self, *arguments: Any, **options: Any) -> None:
        self.lock = threading.RLock()
        super().__init__(*arguments, **options)

    def close(self) -> None:
        """Wait for the call in progress, and close the connection."""
        with self.lock:
            super().close()


def lacks_index(error: BaseException) -> bool:
    """Return True if SQLite could not write its index of the write-ahead log, the ``-shm`` file.

    Even a reader needs that file, so this is how a full disk looks when a database is opened.
    """
    codes = (sqlite3.SQLITE_IOERR_SHMOPEN, sqlite3.SQLITE_IOERR_SHMSIZE)
    return getattr(error, "sqlite_errorcode", None) in codes


def connect_read_only(path: Path, **options: Any) -> SharedConnection:
    """Open a read-only connection. On a full disk, it keeps the write-ahead log's index in memory.

    ``options`` are those of ``sqlite3.connect``.
    """
    connect = partial(SharedConnection, uri=True, **options)
    connection = connect(f"file:{path}?mode=ro")
    try:
        connection.execute("PRAGMA schema_version").fetchall()
    except sqlite3.Error as error:
        connection.close()
        if not lacks_index(error):
            raise
        return connect(f"file:{path}?mode=ro&readonly_shm=1")
    return connection
