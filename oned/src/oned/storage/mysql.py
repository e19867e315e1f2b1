"""The driver, SQL dialect and errors of MySQL and MariaDB.

Imported only with ``BACKEND = "mysql"``. ``oned.storage.mirror`` explains its purpose, and why
servers do not read from MySQL.
"""

from __future__ import annotations

import hashlib
import socket
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pymysql
from pymysql.constants import CLIENT, ER
from pymysql.cursors import SSCursor

from oned.config.settings import DatabaseSettings
from oned.errors import DatabaseFailed, DatabaseFull, StorageError
from oned.model.tables.entry import Row, Value
from oned.raft.types import Index, Term
from oned.storage import tables
from oned.storage.literals import literal, written_out
from oned.storage.mirror_schema import InUse, Replica, SchemaMismatch, Step
from oned.storage.server_state import decode_configuration, encode_configuration

PORT = 3306
SOCKET = Path("/run/mysqld/mysqld.sock")
"""The socket of Debian's packages. ``localhost`` means this socket if it exists, else TCP."""

CONNECT_SECONDS = 5
ANSWER_SECONDS = 60
"""The statement timeout, after which the connection is dropped.

It can be long, because the server gives up leadership after a second (``oned.node.group_commit``).
"""

CLOSE_SECONDS = 0.1

LOCK_SECONDS = 10
"""How long to wait for the lock after killing this server's stale session."""

YEAR_SECONDS = 31_536_000
"""The idle timeout. If MySQL closed an idle session, the next write would fail."""

KEEPALIVE = (
    ("TCP_KEEPIDLE", 5),
    ("TCP_KEEPINTVL", 2),
    ("TCP_KEEPCNT", 3),
    ("TCP_USER_TIMEOUT", 11_000),
)
"""Detects a dead machine after about ten seconds."""

PACKET_BYTES = 16 << 20
"""The minimum ``max_allowed_packet``.

The largest change (``oned.transactions.reservations``) takes half of it, if all its characters are
quotes or have four bytes.
"""

GROUP_CHARACTERS = 1 << 20
"""Statements are batched up to this size, to save round trips."""

SQL_MODE = "STRICT_ALL_TABLES,NO_BACKSLASH_ESCAPES"
"""Never truncate values, and treat only the quote as special in strings.

``oned.storage.literals`` relies on the latter. The driver's own escaping takes ten times as long.
"""

COLLATIONS = ("utf8mb4_nopad_bin", "utf8mb4_0900_bin")
"""The binary collations of MariaDB and MySQL in which trailing spaces count."""

_REPLICA = """CREATE TABLE IF NOT EXISTS replica (
    id TINYINT NOT NULL PRIMARY KEY,
    server VARCHAR(255) NOT NULL,
    disk VARCHAR(64) NOT NULL,
    zone_uuid VARCHAR(64) NOT NULL,
    log_index BIGINT NOT NULL,
    term BIGINT NOT NULL,
    members LONGTEXT NOT NULL,
    made VARCHAR(512) NOT NULL
)"""

_CREATED_AT = (
    "(SELECT CONCAT(TABLE_SCHEMA, ' ', CREATE_TIME) FROM information_schema.TABLES"
    " WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'replica')"
)
"""The schema and time in which the table ``replica`` was created.

A dump keeps the copy in the row but not the real value, which reveals a restore.
"""

_LABEL = f"UPDATE replica SET server = ?, disk = ?, zone_uuid = ?, made = {_CREATED_AT}"  # noqa: S608
_LABEL_EMPTY = (
    "REPLACE INTO replica (id, server, disk, zone_uuid, log_index, term, members, made)"  # noqa: S608
    f" VALUES (1, ?, ?, ?, -1, 0, '', {_CREATED_AT})"
)

_FULL = (ER.DISK_FULL, ER.RECORD_FILE_FULL)
_NO_SPACE = ('"No space left on device"', "errno: 28", "error 28", "Got error 28")
_REFUSED = (ER.DBACCESS_DENIED_ERROR, ER.ACCESS_DENIED_ERROR, ER.BAD_DB_ERROR)
_LOST = (pymysql.OperationalError, pymysql.InterfaceError, pymysql.InternalError, OSError)
_ERRORS = (pymysql.Error, OSError)


def translated(error: BaseException, doing: str) -> StorageError:
    """Convert a driver error into a ``StorageError``."""
    code = error.args[0] if error.args else None
    said = str(error.args[-1]).strip('"') if error.args else repr(error)
    text = f"cannot {doing}: {said}"
    if code in _FULL or any(each in text for each in _NO_SPACE):
        return DatabaseFull(text)
    if isinstance(error, _LOST) and code not in _REFUSED:
        return DatabaseFailed(text)
    return StorageError(text)


class MySQL:
    """One schema: see ``oned.storage.mirror_schema.Schema``."""

    def __init__(self, settings: DatabaseSettings) -> None:
        self.name = f"{settings.schema} at {settings.server}"
        self._settings = settings
        self._connection: pymysql.Connection[Any] | None = None
        self._session = self._former_session = -1
        self._collation = ""

    def _connected(self, *, as_bytes: bool = False) -> pymysql.Connection[Any]:
        settings = self._settings
        place: dict[str, Any] = {"host": settings.server, "port": settings.port or PORT}
        if settings.server.startswith("/"):
            place = {"unix_socket": settings.server}
        elif settings.server == "localhost" and not settings.port and SOCKET.exists():
            place = {"unix_socket": str(SOCKET)}
        connection = pymysql.connect(
            **place,
            user=settings.user,
            password=settings.password.encode(),  # PyMySQL would encode a str as Latin-1.
            database=settings.schema,
            charset="utf8mb4",
            use_unicode=not as_bytes,
            sql_mode=SQL_MODE,
            autocommit=True,
            client_flag=CLIENT.MULTI_STATEMENTS | CLIENT.FOUND_ROWS,
            connect_timeout=CONNECT_SECONDS,
            read_timeout=ANSWER_SECONDS,
            write_timeout=ANSWER_SECONDS,
            program_name="oned",
            init_command=f"SET SESSION wait_timeout = {YEAR_SECONDS}, time_zone = '+00:00'",
        )
        if "unix_socket" not in place:
            _keep_alive(connection)
        return connection

    def connect(self) -> None:
        with self._translated(f"use the schema {self.name}"):
            self._connection = self._connected()
            ((packet, session),) = self._rows("SELECT @@max_allowed_packet, CONNECTION_ID()")
            known = dict(self._rows("SELECT COLLATION_NAME, 1 FROM information_schema.COLLATIONS"))
        if packet < PACKET_BYTES:
            raise StorageError(
                f"the schema {self.name} cannot hold large objects: max_allowed_packet is"
                f" {packet >> 10} KiB. Set max_allowed_packet = {PACKET_BYTES >> 20}M or more in"
                " the section [mysqld] of its settings, and restart it"
            )
        collation = next((each for each in COLLATIONS if each in known), None)
        if collation is None:
            raise StorageError(
                f"the schema {self.name} cannot tell names apart that differ in case or in spaces:"
                " MariaDB 10.2, MySQL 8.0.17 or later is needed"
            )
        self._collation = collation
        self._former_session, self._session = self._session, session

    def close(self) -> None:
        if self._connection is not None:
            # Closing sends COM_QUIT. Do not let a stuck database block the event loop.
            self._connection._write_timeout = CLOSE_SECONDS  # type: ignore[attr-defined]  # noqa: SLF001
            with suppress(*_ERRORS):
                self._connection.close()
            self._connection = None

    @contextmanager
    def _translated(self, doing: str) -> Iterator[None]:
        try:
            yield
        except _ERRORS as error:
            raise translated(error, doing) from error

    def _rows(self, sql: str, parameters: Sequence[Value] = ()) -> Sequence[tuple[Any, ...]]:
        assert self._connection is not None
        with self._connection.cursor() as cursor:
            cursor.execute(written_out(sql, parameters))
            rows: Sequence[tuple[Any, ...]] = cursor.fetchall()
            return rows

    def claim(self, disk: str) -> Replica | None:
        with self._translated(f"use the schema {self.name}"):
            found = self._read_replica()
            self._take_lock(disk, found)
            self._make_tables()  # the schema may lack the tables of newer levels
            return self._read_replica()

    def _read_replica(self) -> Replica | None:
        names = {
            name
            for (name,) in self._rows(
                "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE()"
            )
        }
        if "replica" not in names:
            if foreign := sorted(names & tables.REPLICATED.keys()):
                raise StorageError(
                    f"the schema {self.name} holds tables that oned did not make there"
                    f" ({', '.join(foreign)}): give it an empty one (DB_NAME in oned.conf)"
                )
            return None
        rows = self._rows(
            "SELECT server, disk, zone_uuid, log_index, term, members,"  # noqa: S608
            f" made <> {_CREATED_AT} FROM replica"
        )
        if not rows:
            return None
        ((server, disk, zone, index, term, members, was_restored),) = rows
        return Replica(
            server,
            disk,
            zone,
            Index(index),
            Term(term),
            decode_configuration(members),
            was_restored=bool(was_restored),
        )

    def _take_lock(self, disk: str, found: Replica | None) -> None:
        """Lock the schema against other servers for as long as this session lasts.

        A stale session of this server is killed first. Once its lock is free, its last transaction
        has committed or rolled back.
        """
        ((schema,),) = self._rows("SELECT DATABASE()")
        # A lock's name has at most 64 characters. Hashed here, because MySQL 9.6 removed SHA1().
        lock = f"oned {hashlib.sha1(schema.encode(), usedforsecurity=False).hexdigest()}"
        ((mine, holder),) = self._rows("SELECT GET_LOCK(?, 0), IS_USED_LOCK(?)", (lock, lock))
        if mine == 1:
            return
        is_own = holder == self._former_session or (found is not None and found.disk == disk)
        if holder is not None and is_own:
            with suppress(pymysql.Error):  # it has already ended
                self._rows(f"KILL {int(holder)}")
            if self._rows("SELECT GET_LOCK(?, ?)", (lock, LOCK_SECONDS))[0][0] == 1:
                return
        raise InUse(found.server if found else "another server")

    def _make_tables(self) -> None:
        """Create the missing tables."""
        for sql in (_REPLICA, *tables.MYSQL):
            self._rows(f"{sql} ENGINE=InnoDB CHARACTER SET utf8mb4 COLLATE {self._collation}")

    def label(self, server: str, disk: str, zone_uuid: str, *, is_complete: bool) -> None:
        with self._translated(f"write the schema {self.name}"):
            self._rows(_LABEL if is_complete else _LABEL_EMPTY, (server, disk, zone_uuid))

    def apply(self, disk: str, expected: Index, steps: Sequence[Step]) -> None:
        last = steps[-1]
        members = [each.configuration for each in steps if each.configuration is not None]
        move = written_out(
            "UPDATE replica SET log_index = ?, term = ?, members = COALESCE(?, members)"
            " WHERE disk = ? AND log_index = ?",
            (
                *(last.index, last.term, encode_configuration(members[-1]) if members else None),
                *(disk, expected),
            ),
        )
        statements = [
            written_out(statement.sql, statement.parameters)
            for step in steps
            for statement in step.statements
        ]
        with self._transaction() as run:
            for number, group in enumerate(_groups([move, *statements])):
                found = run(group)
                if number == 0 and found != 1:
                    raise DatabaseFailed(
                        f"the schema {self.name} is not at entry {expected}, where this server"
                        " left it"
                    )

    @contextmanager
    def _transaction(self) -> Iterator[Callable[[str], int]]:
        """Yield a function that runs statements, and returns the first one's row count."""
        assert self._connection is not None
        connection = self._connection
        begin = "BEGIN;\n"  # sent with the first statements, to save a round trip

        def run(text: str) -> int:
            nonlocal begin
            with connection.cursor() as cursor:
                cursor.execute(f"{begin}{text}")
                if begin:
                    cursor.nextset()
                begin = ""
                first: int = cursor.rowcount
                while cursor.nextset():
                    pass
                return first

        try:
            yield run
            connection.commit()
        except (pymysql.IntegrityError, pymysql.DataError, pymysql.ProgrammingError) as error:
            with self._translated(f"write the schema {self.name}"):
                connection.rollback()
            raise SchemaMismatch(str(error.args[-1])) from error
        except _ERRORS as error:
            raise translated(error, f"write the schema {self.name}") from error
        except BaseException:
            with suppress(*_ERRORS):
                connection.rollback()
            raise

    def fill(self, replica: Replica, content: Iterable[tuple[str, Iterable[Row]]]) -> None:
        with self._translated(f"write the schema {self.name}"):
            self._make_tables()
        with self._transaction() as run:
            run("DELETE FROM replica")
            for table, rows in content:
                run(f"DELETE FROM {table}")  # noqa: S608
                for values in _groups((f"({', '.join(map(literal, row))})" for row in rows), ", "):
                    columns = ", ".join(tables.REPLICATED[table])
                    run(f"INSERT INTO {table} ({columns}) VALUES {values}")  # noqa: S608
            run(
                written_out(
                    "INSERT INTO replica (id, server, disk, zone_uuid,"  # noqa: S608
                    " log_index, term, members,"
                    f" made) VALUES (1, ?, ?, ?, ?, ?, ?, {_CREATED_AT})",
                    (
                        *(replica.server, replica.disk, replica.zone_uuid),
                        *(replica.index, replica.term),
                        encode_configuration(replica.configuration),
                    ),
                )
            )

    def read(self, *, as_bytes: bool) -> Snapshot:
        with self._translated(f"read the schema {self.name}"):
            return Snapshot(self._connected(as_bytes=as_bytes))


class Snapshot:
    """A consistent snapshot of all tables, on its own connection."""

    def __init__(self, connection: pymysql.Connection[Any]) -> None:
        self._connection = connection
        self._cursor: _Rows | None = None
        with connection.cursor() as cursor:
            cursor.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            cursor.execute("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")

    def execute(self, sql: str, parameters: Sequence[Value] = (), /) -> _Rows:
        """Stream the rows of a SELECT. The next SELECT invalidates them."""
        try:
            if self._cursor is not None:
                self._cursor.close()
            self._cursor = _Rows(self._connection)
            self._cursor.execute(written_out(sql, parameters))
        except _ERRORS as error:
            raise translated(error, _READ) from error
        return self._cursor

    def close(self) -> None:
        with suppress(*_ERRORS):
            self._connection.close()


_READ = "read the tables in MySQL"


class _Rows(SSCursor):
    """A streaming cursor that raises ``StorageError``."""

    def read_next(self) -> Any:
        try:
            return super().read_next()
        except _ERRORS as error:
            raise translated(error, _READ) from error


def _groups(texts: Iterable[str], between: str = ";\n") -> Iterator[str]:
    """Join texts into batches of up to ``GROUP_CHARACTERS``."""
    group: list[str] = []
    size = 0
    for text in texts:
        if group and size + len(text) > GROUP_CHARACTERS:
            yield between.join(group)
            group, size = [], 0
        group.append(text)
        size += len(text)
    if group:
        yield between.join(group)


def _keep_alive(connection: pymysql.Connection[Any]) -> None:
    tcp_socket: socket.socket = connection._sock  # type: ignore[attr-defined]  # noqa: SLF001
    tcp_socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in KEEPALIVE:
        if (option := getattr(socket, name, None)) is not None:
            tcp_socket.setsockopt(socket.IPPROTO_TCP, option, value)
