"""The driver, SQL dialect and errors of MySQL and MariaDB.

Imported only with ``BACKEND = "mysql"``. ``oned.storage.mirror`` explains its purpose, and why
servers do not read from MySQL. The only row of the table ``replica`` records which server owns
the schema, and up to which log index it is current.
"""

import hashlib
import socket
import ssl
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pymysql
from pymysql.constants import CLIENT, CR, ER
from pymysql.cursors import SSCursor

from oned.agent.protocol import oldest
from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import DatabaseFailed, DatabaseFull, StorageError
from oned.config.settings import DatabaseSettings
from oned.model.tables.entry import Row, Value
from oned.raft.types import Index, Term
from oned.storage import tables
from oned.storage.literals import literal, written_out
from oned.storage.mirror_schema import ForeignSchema, InUse, Replica, SchemaMismatch, Step
from oned.storage.mirror_trouble import Trouble
from oned.storage.mysql_login import read_login
from oned.storage.server_state import decode_configuration, encode_configuration

PORT = 3306
SOCKET = Path("/run/mysqld/mysqld.sock")
"""The socket of Debian's packages. ``localhost`` means this socket if it exists, else TCP."""

CONNECT_SECONDS = 5
ANSWER_SECONDS = 60
"""The statement timeout, after which the connection is dropped.

It can be long, because only the mirror's thread waits for it.
"""

INSPECT_SECONDS = 5
"""The same for ``inspect``, which a command or a new server waits for."""

LOCK_WAIT_SECONDS = 3
"""How long a statement waits for a locked table or row, before the lock is reported."""

CLOSE_SECONDS = 0.1

LOCK_SECONDS = 10
"""How long to wait for the lock after killing this server's stale session."""

IDLE_SECONDS = 30
"""A session that is idle for this long has lost its server, which uses it every two seconds."""

YEAR_SECONDS = 31_536_000
"""The idle timeout. If MySQL closed an idle session, the schema's lock would be free."""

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

_OPENNEBULA_TABLE = "logdb"
"""Reveals a dump of OpenNebula that was loaded over this server's tables."""

_KNOWN_TABLES = {"replica", _OPENNEBULA_TABLE, *tables.REPLICATED}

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
_ACCOUNT_ERRORS = (1698, 1820, 1862, 3118, 4151)
"""Another way of logging in, an expired password or a locked account. The driver has no names."""
_LOGIN = (ER.ACCESS_DENIED_ERROR, ER.HOST_NOT_PRIVILEGED, *_ACCOUNT_ERRORS)
_PRIVILEGES = (ER.DBACCESS_DENIED_ERROR, ER.TABLEACCESS_DENIED_ERROR, ER.COLUMNACCESS_DENIED_ERROR)
_REFUSED = (*_LOGIN, *_PRIVILEGES)
_READ_ONLY_MODE = 1836
_CODES = {
    Trouble.LOGIN: _LOGIN,
    Trouble.PRIVILEGES: _PRIVILEGES,
    Trouble.READ_ONLY: (ER.OPTION_PREVENTS_STATEMENT, ER.OPEN_AS_READONLY, _READ_ONLY_MODE),
    Trouble.LOCKED: (ER.LOCK_WAIT_TIMEOUT, ER.LOCK_DEADLOCK),
    Trouble.ALTERED: (ER.BAD_FIELD_ERROR, ER.NO_DEFAULT_FOR_FIELD),
    Trouble.CROWDED: (ER.CON_COUNT_ERROR, ER.TOO_MANY_USER_CONNECTIONS),
    Trouble.NO_TLS: (CR.CR_SSL_CONNECTION_ERROR,),
    Trouble.DOWN: (CR.CR_CONN_HOST_ERROR, CR.CR_SERVER_GONE_ERROR, CR.CR_SERVER_LOST),
}
_LOST = (pymysql.OperationalError, pymysql.InterfaceError, pymysql.InternalError, OSError)
_ERRORS = (pymysql.Error, OSError)


def translated(error: BaseException, doing: str) -> StorageError:
    """Convert a driver error into a ``StorageError`` that names the remedy."""
    code = error.args[0] if error.args else None
    reason = str(error.args[-1]).strip('"') if error.args else repr(error)
    text = f"cannot {doing}: {reason}"
    if code in _FULL or any(phrase in text for phrase in _NO_SPACE):
        return DatabaseFull(Trouble.FULL.message(text))
    trouble = next((trouble for trouble, codes in _CODES.items() if code in codes), Trouble.OTHER)
    if code == CR.CR_SERVER_LOST and isinstance(error.__context__, TimeoutError):
        trouble = Trouble.SLOW
    if isinstance(error.__context__, ssl.SSLCertVerificationError):
        trouble = Trouble.TLS
    if isinstance(error, _LOST) and code not in _REFUSED:
        return DatabaseFailed(trouble.message(text))
    return StorageError(trouble.message(text))


class MySQL:
    """One schema: see ``oned.storage.mirror_schema.Schema``."""

    def __init__(self, settings: DatabaseSettings) -> None:
        self.name = f"{settings.schema} at {settings.server}"
        self._settings = settings
        self._connection: pymysql.Connection[Any] | None = None
        self._collation = ""
        self._mark = f"oned {SYSTEM.uuid()}"
        """A second lock, which marks this process's session. Session IDs repeat after a restart."""

    def _connected(
        self, *, as_bytes: bool = False, in_schema: bool = True, seconds: int = ANSWER_SECONDS
    ) -> pymysql.Connection[Any]:
        """Open and return a new connection.

        Args:
            as_bytes: return texts as bytes.
            in_schema: select the configured schema.
            seconds: the timeout of reads and writes.
        """
        settings = self._settings
        place: dict[str, Any] = {"host": settings.server, "port": settings.port or PORT}
        if settings.server.startswith("/"):
            place = {"unix_socket": settings.server}
        elif settings.server == "localhost" and not settings.port and SOCKET.exists():
            place = {"unix_socket": str(SOCKET)}
        connection = pymysql.connect(
            **place,
            **read_login(settings),
            database=settings.schema if in_schema else None,
            charset="utf8mb4",
            use_unicode=not as_bytes,
            sql_mode=SQL_MODE,
            autocommit=True,
            client_flag=CLIENT.MULTI_STATEMENTS | CLIENT.FOUND_ROWS,
            connect_timeout=CONNECT_SECONDS,
            read_timeout=seconds,
            write_timeout=seconds,
            defer_connect=True,
            program_name="oned",
            init_command=(
                f"SET SESSION wait_timeout = {YEAR_SECONDS}, time_zone = '+00:00',"
                f" lock_wait_timeout = {LOCK_WAIT_SECONDS},"
                f" innodb_lock_wait_timeout = {LOCK_WAIT_SECONDS}"
            ),
        )
        if "unix_socket" in place:
            _connect_locally(connection, place["unix_socket"])
        else:
            connection.connect()
            _keep_alive(connection)
        return connection

    def inspect(self) -> tuple[Replica | None, bool]:
        """Return the ``replica`` row (None if there is none), and whether the schema is locked.

        This connects, changes nothing, and closes the connection again.
        """
        try:
            with self._translated(f"use the schema {self.name}"):
                if not self._open(INSPECT_SECONDS):
                    return None, False
                ((holder,),) = self._rows("SELECT IS_USED_LOCK(?)", (self._lock_name(),))
                return self._read_replica(), holder is not None
        finally:
            self.close()

    def connect(self) -> None:
        """Connect, check MySQL's settings, and select the schema, creating it if it is missing."""
        with self._translated(f"use the schema {self.name}"):
            if self._open(ANSWER_SECONDS):
                return
        assert self._connection is not None
        name = self._settings.schema
        with self._translated(f"create the schema {self.name}"):
            self._connection.query(f"CREATE DATABASE IF NOT EXISTS `{name.replace('`', '``')}`")
            self._connection.select_db(name)

    def _open(self, seconds: int) -> bool:
        """Connect and check MySQL's settings. Select the schema, or return False if it is missing.

        ``seconds`` is the statement timeout.
        """
        self._connection = self._connected(in_schema=False, seconds=seconds)
        self._check_settings()
        try:
            self._connection.select_db(self._settings.schema)
        except pymysql.OperationalError as error:
            if error.args[0] == ER.BAD_DB_ERROR:
                return False
            raise
        return True

    def _check_settings(self) -> None:
        """Check that MySQL can hold a zone, and choose the collation for new tables.

        Raises:
            StorageError: ``max_allowed_packet`` is too small, or none of ``COLLATIONS`` exists.
        """
        ((packet,),) = self._rows("SELECT @@max_allowed_packet")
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
                f" {oldest.MARIADB}, {oldest.MYSQL} or later is needed"
            )
        self._collation = collation

    def interrupt(self) -> None:
        """Shut the socket down, so that a statement that another thread waits for fails."""
        if (stream := getattr(self._connection, "_sock", None)) is not None:
            with suppress(OSError):
                stream.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        if self._connection is not None:
            # Closing sends COM_QUIT. Do not wait for a stuck database.
            self._connection._write_timeout = CLOSE_SECONDS  # type: ignore[attr-defined]  # noqa: SLF001
            with suppress(*_ERRORS):
                self._connection.close()
            self._connection = None

    @contextmanager
    def _translated(self, doing: str) -> Iterator[None]:
        """Raise the block's driver and OS errors as ``StorageError``: "cannot <doing>: ..."."""
        try:
            yield
        except _ERRORS as error:
            raise translated(error, doing) from error

    def _rows(self, sql: str, parameters: Sequence[Value] = ()) -> Sequence[tuple[Any, ...]]:
        """Run one statement, and return all its rows. The driver's errors are not converted."""
        assert self._connection is not None
        with self._connection.cursor() as cursor:
            cursor.execute(written_out(sql, parameters))
            rows: Sequence[tuple[Any, ...]] = cursor.fetchall()
            return rows

    def select(self, sql: str) -> Sequence[tuple[Any, ...]]:
        """Run a query, and return all its rows, or raise ``StorageError``."""
        with self._translated(f"read the schema {self.name}"):
            return self._rows(sql)

    def layout(self) -> dict[str, Any]:
        """Return the creation time of each table in the schema that oned recognizes, by name."""
        created = self.select(
            "SELECT TABLE_NAME, CREATE_TIME FROM information_schema.TABLES"
            " WHERE TABLE_SCHEMA = DATABASE()"
        )
        return {name: time for name, time in created if name in _KNOWN_TABLES}

    def claim(self, server: str, disk: str) -> Replica | None:
        """Lock the schema for this session, and return its ``replica`` row, if any.

        A stale session of this server is killed.

        Raises:
            ForeignSchema: another server holds the lock, or another program created the tables.
        """
        with self._translated(f"use the schema {self.name}"):
            self._take_lock(server, disk, self._read_replica())
            return self._read_replica()

    def _read_replica(self) -> Replica | None:
        """Return the ``replica`` row, or None if the schema has none.

        Raises:
            ForeignSchema: another program created the zone's tables.
        """
        names = self.layout().keys()
        if foreign := sorted(names & {_OPENNEBULA_TABLE} if "replica" in names else names):
            raise ForeignSchema(
                f"the schema {self.name} holds tables that oned did not make there"
                f" ({', '.join(foreign[:3])}{', …' if foreign[3:] else ''}): give it an empty one"
                " (DB_NAME in oned.conf)"
            )
        if not names:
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

    def _lock_name(self) -> str:
        """Return the name of the advisory lock (``GET_LOCK``) of the selected schema."""
        ((schema,),) = self._rows("SELECT DATABASE()")
        # A lock's name has at most 64 characters. Hashed here, because MySQL 9.6 removed SHA1().
        return f"oned {hashlib.sha1(schema.encode(), usedforsecurity=False).hexdigest()}"

    def _take_lock(self, server: str, disk: str, replica: Replica | None) -> None:
        """Lock the schema against other servers for as long as this session lasts.

        A stale session that holds the lock is killed first: one of this server or, in a shared
        MySQL, any that has long been idle. Once its lock is free, its last transaction has
        committed or rolled back.

        Raises:
            InUse: another server holds the lock.
            DatabaseFailed: the lock did not become free in time.
        """
        lock = self._lock_name()
        ((is_taken, holder, marked),) = self._rows(
            "SELECT GET_LOCK(?, 0), IS_USED_LOCK(?), IS_USED_LOCK(?)", (lock, lock, self._mark)
        )
        if is_taken != 1:
            # The name counts, too: a clone of this machine has the same disk ID.
            is_owner = replica is not None and (replica.server, replica.disk) == (server, disk)
            if holder is not None:
                # In a shared MySQL, a server's replacement has another disk, and its copy the same.
                is_stale = self._is_idle(holder) if self._settings.is_shared else is_owner
                if not is_stale and holder != marked:
                    raise InUse(self.name, replica, server)
                with suppress(pymysql.Error):  # it has already ended
                    self._rows(f"KILL {int(holder)}")
            if self._rows("SELECT GET_LOCK(?, ?)", (lock, LOCK_SECONDS))[0][0] != 1:
                raise DatabaseFailed(
                    Trouble.SLOW.message(f"an earlier session still locks the schema {self.name}")
                )
        self._rows("SELECT GET_LOCK(?, ?)", (self._mark, LOCK_SECONDS))

    def _is_idle(self, session: int) -> bool:
        """Return True if the MySQL session with this ID has been idle for ``IDLE_SECONDS``."""
        idle = "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Sleep' AND TIME >= ?"
        return (session,) in self._rows(idle, (IDLE_SECONDS,))

    def create_tables(self, on_created: Callable[[], None] = lambda: None) -> None:
        if self.layout().keys() >= {"replica", *tables.REPLICATED}:
            return
        with self._translated(f"create tables in the schema {self.name}"):
            for sql in (_REPLICA, *tables.MYSQL):
                self._rows(f"{sql} ENGINE=InnoDB CHARACTER SET utf8mb4 COLLATE {self._collation}")
                on_created()

    def label(self, server: str, disk: str, zone_uuid: str, *, is_complete: bool) -> None:
        """Record the owner in the ``replica`` row.

        Unless ``is_complete``, reset its index to -1.
        """
        with self._translated(f"write the schema {self.name}"):
            self._rows(_LABEL if is_complete else _LABEL_EMPTY, (server, disk, zone_uuid))

    def apply(self, disk: str, expected: Index, steps: Sequence[Step]) -> None:
        """Run the steps' statements and advance the ``replica`` row, in one transaction.

        Without steps, this only checks that such a transaction is possible.

        Raises:
            SchemaMismatch: the row has another disk ID or index than ``disk`` and ``expected``, or
                MySQL rejects a statement. Nothing was changed.
        """
        index, term = (steps[-1].index, steps[-1].term) if steps else (expected, None)
        members = [step.configuration for step in steps if step.configuration is not None]
        move = written_out(
            "UPDATE replica SET log_index = ?, term = COALESCE(?, term),"
            " members = COALESCE(?, members) WHERE disk = ? AND log_index = ?",
            (
                *(index, term, encode_configuration(members[-1]) if members else None),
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
                row_count = run(group)
                if number == 0 and row_count != 1:
                    raise SchemaMismatch(
                        f"the schema {self.name} is not at entry {expected}, where this server"
                        " left it"
                    )

    @contextmanager
    def _transaction(self) -> Iterator[Callable[[str], int]]:
        """Yield a function that runs SQL in a transaction, and commit at the end of the block.

        Raises:
            SchemaMismatch: MySQL rejected a statement, and the transaction was rolled back.
            StorageError: MySQL or the connection failed.
        """
        assert self._connection is not None
        connection = self._connection
        begin = "BEGIN;\n"  # sent with the first statements, to save a round trip

        def run(text: str) -> int:
            """Run one or more statements in the transaction; return the first one's row count."""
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
        """Replace the ``replica`` row and all rows of the given tables, in one transaction."""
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
        """Open a consistent snapshot of the tables on a new connection. The caller closes it."""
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
        """Return the next row, or None at the end. Driver errors become ``StorageError``."""
        try:
            return super().read_next()
        except _ERRORS as error:
            raise translated(error, _READ) from error


def _groups(texts: Iterable[str], between: str = ";\n") -> Iterator[str]:
    """Join ``texts`` with ``between`` into batches of about ``GROUP_CHARACTERS``.

    No text is split.
    """
    group: list[str] = []
    size = 0
    for text in texts:
        if group and size + len(text) > GROUP_CHARACTERS:
            yield between.join(group)
            group = []
            size = 0
        group.append(text)
        size += len(text)
    if group:
        yield between.join(group)


def _connect_locally(connection: pymysql.Connection[Any], path: str) -> None:
    """Connect through a Unix socket. The driver would leak a descriptor with each failure."""
    stream = socket.socket(socket.AF_UNIX)
    try:
        stream.settimeout(CONNECT_SECONDS)
        stream.connect(path)
    except OSError as error:
        stream.close()
        text = f"Can't connect to {path} ({error})"
        raise pymysql.OperationalError(CR.CR_CONN_HOST_ERROR, text) from error
    connection._secure = True  # type: ignore[attr-defined]  # noqa: SLF001 - as the driver does
    connection.connect(stream)


def _keep_alive(connection: pymysql.Connection[Any]) -> None:
    """Enable TCP keepalive on the connection's socket, with the ``KEEPALIVE`` options."""
    tcp_socket: socket.socket = connection._sock  # type: ignore[attr-defined]  # noqa: SLF001
    tcp_socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in KEEPALIVE:
        if (option := getattr(socket, name, None)) is not None:
            tcp_socket.setsockopt(socket.IPPROTO_TCP, option, value)
