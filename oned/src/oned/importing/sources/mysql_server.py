"""Reads a database from a MySQL or MariaDB server, in one read-only transaction."""

from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self
from urllib.parse import parse_qs, unquote, urlsplit

import pymysql
from pymysql.cursors import SSCursor

from oned.config import DatabaseSettings
from oned.importing.sources import charsets
from oned.importing.staging import TABLES, SourceError, Staging
from oned.storage.mirror_trouble import Message, Trouble
from oned.storage.mysql import CONNECT_SECONDS, PORT, SOCKET, translated
from oned.storage.mysql_login import tls_context

ANSWER_SECONDS = 300

_FORM = (
    "give mysql://USER@HOST[:PORT]/DATABASE, optionally with ?ca=FILE, ?socket=FILE or"
    " ?insecure=yes"
)
_REMEDIES = {
    Trouble.NO_TLS: "Turn on TLS in MySQL, or allow clear text with the source"
    " mysql://USER@HOST/DATABASE?insecure=yes (in a OneZone: insecure)",
    Trouble.TLS: "The certificate must name the host. Name a private CA with the source"
    " mysql://USER@HOST/DATABASE?ca=FILE (in a OneZone: caSecretRef)",
}
_COLUMNS = (
    "SELECT table_name, lower(column_name), coalesce(character_set_name, '')"
    " FROM information_schema.columns WHERE table_schema = database()"
)


@dataclass(frozen=True, slots=True)
class Server:
    """A database, and how to reach it. ``tls_context`` says when it must have verified TLS."""

    host: str
    port: int
    user: str
    database: str
    password: str = field(repr=False)
    socket: str = ""
    ca: str = ""
    is_insecure: bool = False

    def __str__(self) -> str:
        return (
            f"mysql://{self.user}@{self.host}{f':{self.port}' if self.port else ''}/{self.database}"
        )

    @classmethod
    def parse(cls, url: str, password: str) -> Self:
        """Parse ``mysql://USER@HOST[:PORT]/DATABASE``, or raise ``SourceError``.

        A password in the URL is refused. No error quotes the URL, since it may hold one.
        """
        try:
            parts = urlsplit(url)
            port = parts.port or 0
            options = parse_qs(parts.query, strict_parsing=True)
        except ValueError:
            raise SourceError(_FORM) from None
        if parts.password is not None:
            raise SourceError("other users can see a password in the URL: set MYSQL_PWD instead")
        database = unquote(parts.path.strip("/"))
        socket, ca, insecure = (options.pop(it, [""])[-1] for it in ("socket", "ca", "insecure"))
        if options or insecure not in {"", "yes"}:
            raise SourceError(_FORM)
        if not (parts.hostname and parts.username and database):
            raise SourceError(_FORM)
        user = unquote(parts.username)
        return cls(parts.hostname, port, user, database, password, socket, ca, bool(insecure))

    @classmethod
    def of(cls, settings: DatabaseSettings, password: str) -> Self:
        """Return the server that the DB section of an oned.conf names."""
        socket = settings.server if settings.server.startswith("/") else ""
        host = "localhost" if socket else settings.server
        tls = str(settings.ca_file or ""), settings.is_insecure
        return cls(host, settings.port, settings.user, settings.schema, password, socket, *tls)

    def connect(self) -> pymysql.Connection[Any]:
        is_local = self.host == "localhost" and not self.port and SOCKET.exists()
        ca = Path(self.ca) if self.ca else None
        if ca and not ca.is_file():
            raise SourceError(f"there is no file {ca}")
        return pymysql.connect(
            host=self.host,
            port=self.port or PORT,
            unix_socket=self.socket or (str(SOCKET) if is_local else None),
            user=self.user,
            password=self.password.encode(),  # PyMySQL would encode a str as Latin-1.
            database=self.database,
            charset="utf8mb4",
            use_unicode=False,
            connect_timeout=CONNECT_SECONDS,
            read_timeout=ANSWER_SECONDS,
            write_timeout=ANSWER_SECONDS,
            cursorclass=SSCursor,
            program_name="onedb",
            ssl=tls_context(self.socket or self.host, ca, is_insecure=self.is_insecure),
        )


def read(server: Server, staging: Staging) -> None:
    """Copy the needed tables into ``staging``, or raise ``SourceError``.

    The MySQL user needs only the right to SELECT.
    """
    try:
        with closing(server.connect()) as connection:
            cursor = connection.cursor()
            cursor.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            cursor.execute("START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT")
            cursor.execute(_COLUMNS)
            tables: dict[str, dict[str, str]] = {}
            for table, column, charset in cursor.fetchall():
                tables.setdefault(table.decode(), {})[column.decode()] = charset.decode()
            cursor.execute("SET character_set_results = binary")  # the bytes as they are stored
            for table, columns in tables.items():
                if staging.declare(table, list(columns)):
                    _read_table(cursor, table, columns.get("body", ""), staging)
    except (pymysql.Error, OSError) as error:
        text = str(error.args[-1] if error.args else error)
        if remedy := _REMEDIES.get(Message.of(translated(error, "import")).trouble):
            text += f". {remedy}"
        raise SourceError(text) from None


def _read_table(cursor: Any, table: str, charset: str, staging: Staging) -> None:
    """Copy a table's rows into ``staging``, and decode text by the table's ``charset``."""
    cursor.execute(f"SELECT {', '.join(TABLES[table].columns)} FROM {table}")  # noqa: S608
    for row in cursor:
        staging.add(
            table,
            [charsets.decode(it, table=charset) if isinstance(it, bytes) else it for it in row],
        )
