"""Reads the output of mysqldump, mariadb-dump, or ``.dump`` of sqlite3.

No statement is executed. CREATE TABLE gives the order of the columns, and INSERT the rows.
Statements that hold no data are skipped, and any other is refused.
"""

import re
from collections.abc import Callable, Iterator

from oned.importing.sources import charsets, values
from oned.importing.sources.tokens import END, Tokens
from oned.importing.sources.values import COLUMNS_MAX, Truncated, unexpected
from oned.importing.staging import TABLES, SourceError, Staging

DATABASES_MAX = 256
TABLES_MAX = 100_000

_OF_SQLITE = ("pragma", "begin")
_OF_MYSQL = ("set", "use", "lock")
_WITHOUT_DATA = (
    *(*_OF_SQLITE, *_OF_MYSQL, "alter", "analyze", "change", "commit", "drop", "flush"),
    *("start", "stop", "unlock"),
)
_CONSTRAINTS = (b"primary", b"unique", b"key", b"index", b"constraint", b"fulltext", b"check")
_HEADER = re.compile(rb"-- (MySQL|MariaDB) dump")
_NAMES = re.compile(rb"/\*!\d+ SET NAMES (\w+)")
_NAME = re.compile(r"[\w$ -]{1,64}")

_BRACKETS = {
    "the line 'Dump completed'": (_HEADER, re.compile(rb"-- Dump completed")),
    "the statements that restore the settings": (
        re.compile(rb"/\*!\d+ SET @OLD_CHARACTER_SET_CLIENT"),
        re.compile(rb"/\*!\d+ SET CHARACTER_SET_CLIENT=@OLD"),
    ),
}
"""Comments that open a dump, and the ones that must close it unless it is truncated."""


def read(source: Callable[[int], bytes], new_staging: Callable[[], Staging]) -> Staging:
    """Parse a dump, and return a temporary database with the rows of the OpenNebula database in it.

    ``source(n)`` reads more bytes of the dump. ``new_staging`` creates an empty temporary database.
    If the dump has no OpenNebula database, the result is its first database or an empty one.

    Raises:
        SourceError: the dump is invalid (with the line), is truncated, or has several OpenNebula
            databases.
    """
    parser = _Parser(source, new_staging)
    try:
        parser.run()
    except Truncated as error:
        raise SourceError(f"the dump is truncated: {error}") from None
    except SourceError as error:
        raise SourceError(f"line {parser.tokens.line}: {error}") from None
    candidates = {
        name: staging
        for name, staging in parser.databases.items()
        if "db_versioning" in staging.present
    }
    if len(candidates) > 1:
        raise SourceError(f"it holds several databases ({', '.join(candidates)}): dump only one")
    return next(iter((candidates or parser.databases).values()), None) or new_staging()


def _name(token: bytes) -> str:
    """Return an identifier without quotes, in lower case. Raise ``SourceError`` if it is none."""
    name = token.strip(b"`\"'").decode(errors="replace").lower()
    if token in (END, b";") or len(name) > 256:  # noqa: PLR2004
        raise unexpected(token, "a name")
    return name


class _Parser:
    def __init__(self, source: Callable[[int], bytes], new_staging: Callable[[], Staging]) -> None:
        """Prepare to parse the dump whose bytes ``source(n)`` reads.

        ``new_staging`` creates the temporary store for the rows of each database in the dump.
        """
        self.tokens = Tokens(source, self._comment)
        self.databases: dict[str, Staging] = {}
        self._new_staging = new_staging
        self._database = self._connection_charset = ""
        self._tables: dict[tuple[str, str], tuple[list[str], str]] = {}
        self._awaited: set[str] = set()
        self._is_sqlite = False

    def run(self) -> None:
        """Parse all statements into ``databases``. Raise ``Truncated`` if the dump ends early."""
        while (token := self.tokens.next()) != END:
            if token != b";":
                self._statement(token[:64].decode(errors="replace").lower())
        for ending in sorted(self._awaited):
            raise Truncated(f"it lacks {ending} at its end")

    def _comment(self, text: bytes) -> None:
        """Record what a comment reveals: the dialect, the character set, or a start or end
        marker.
        """
        if _HEADER.match(text) or text.startswith((b"/*!", b"/*M!")):
            self._note_mysql()
        if names := _NAMES.match(text):
            self._connection_charset = names[1].decode()
        for ending, (opening, closing) in _BRACKETS.items():
            if opening.match(text):
                self._awaited.add(ending)
            elif closing.match(text):
                self._awaited.discard(ending)

    def _note_mysql(self) -> None:
        """Enable MySQL's backslash escapes, unless the dump is known to be from SQLite."""
        self.tokens.has_escapes = not self._is_sqlite

    def _statement(self, verb: str) -> None:
        """Process the statement that begins with ``verb``. Raise ``SourceError`` if unsupported."""
        if verb in _OF_SQLITE and not self.tokens.has_escapes:
            self._is_sqlite = True
        if verb in _OF_MYSQL:
            self._note_mysql()
        if verb in ("insert", "replace"):
            self._insert()
        elif verb == "create":
            self._create()
        elif verb == "delimiter":
            self._skip_routines()
        elif verb == "delete" and [*map(_name, self._rest())] == ["from", "sqlite_sequence"]:
            pass
        elif verb in _WITHOUT_DATA:
            self._note(verb, [token for number, token in enumerate(self._rest()) if number < 2])  # noqa: PLR2004
        else:
            shown = verb.upper() if _NAME.fullmatch(verb) else "this"
            raise SourceError(f"{shown} is no statement of a dump by mysqldump or sqlite3")

    def _note(self, verb: str, words: list[bytes]) -> None:
        """Track open transactions and locks, the current database and the character set.

        ``words`` are the first two tokens after the ``verb`` of a statement without data.
        """
        for opening, closing in (("begin", "commit"), ("lock", "unlock")):
            if verb == opening:
                self._awaited.add(closing.upper())
            elif verb == closing:
                self._awaited.discard(closing.upper())
        if verb == "use" and words:
            self._database = _name(words[0])
        elif verb == "set" and len(words) > 1 and words[0].lower() == b"names":
            self._connection_charset = _name(words[1])

    def _rest(self) -> Iterator[bytes]:
        """Yield the tokens up to the end of the statement."""
        while (token := self.tokens.next()) != b";":
            if token == END:
                raise unexpected(token, ";")
            yield token

    def _skip_routines(self) -> None:
        """Skip triggers and procedures, up to ``DELIMITER ;``."""
        while (token := self.tokens.next()).lower() != b"delimiter":
            if token == END:
                raise unexpected(token, "DELIMITER")

    def _staging(self) -> Staging:
        """Return the staging area for the current database's rows, and create it on first use."""
        if self._database not in self.databases:
            if len(self.databases) >= DATABASES_MAX:
                raise SourceError(f"the dump has more than {DATABASES_MAX} databases")
            self.databases[self._database] = self._new_staging()
        return self.databases[self._database]

    def _create(self) -> None:
        """Consume a CREATE statement, and record the definition if it is a table's."""
        rest = self._rest()
        if next(rest, b"").lower() == b"table":
            self._table(rest)
        for _ in rest:
            pass

    def _table(self, rest: Iterator[bytes]) -> None:
        """Parse the tokens after CREATE TABLE, and record the table's columns and character set."""
        name = b";"
        columns = list[str]()
        depth = 0
        previous = b""
        charset = ""
        for token in rest:
            word = token.lower()
            if depth == 1 and previous in (b"(", b",") and word not in _CONSTRAINTS:
                columns.append(_name(token))
            elif not depth and not columns and token != b"(":
                name = token
            elif not depth and word in (b"engine", b"charset"):
                self._note_mysql()
                if word == b"charset" and next(rest, b"") == b"=":
                    charset = _name(next(rest, b";"))
            if len(columns) > COLUMNS_MAX or len(self._tables) > TABLES_MAX:
                raise SourceError("the dump has too many tables or columns")
            depth = depth + (token == b"(") - (token == b")")
            previous = token
        self._tables[self._database, _name(name)] = columns, charset
        self._staging().declare(_name(name), columns)

    def _insert(self) -> None:
        """Parse an INSERT or REPLACE statement, and store its rows if the import needs the
        table.
        """
        table, columns = self._insert_head()
        declared, charset = self._tables.get((self._database, table), ([], ""))
        columns = columns or declared
        staging = self._staging()
        if table in TABLES and not columns:
            raise SourceError(f"CREATE TABLE {table} is missing: dump without --no-create-info")
        wanted = TABLES[table].columns if staging.declare(table, columns) else ()
        positions = [columns.index(column) for column in wanted]
        token = b","
        while token == b",":
            if (token := self.tokens.next()) != b"(":
                raise unexpected(token, "a row")
            row = values.row(self.tokens, positions)
            if wanted and len(row) != len(columns):
                raise SourceError(f"a row of {table} has {len(row)} values, not {len(columns)}")
            if wanted:
                staging.add(table, [self._decoded(row[at], charset) for at in positions])
            token = self.tokens.next()
        if token != b";":
            raise unexpected(token, "a comma or a semicolon")

    def _insert_head(self) -> tuple[str, list[str]]:
        """Parse up to VALUES, and return the table and the columns that are named."""
        table = b";"
        columns = list[str]()
        is_in_list = False
        while (token := self.tokens.next()).lower() != b"values":
            if token in (END, b";") or len(columns) > COLUMNS_MAX:
                raise unexpected(token, "VALUES")
            if token in (b"(", b")"):
                is_in_list = True
            elif not is_in_list:
                table = token
            elif token != b",":
                columns.append(_name(token))
        return _name(table), columns

    def _decoded(self, value: values.Literal, charset: str) -> int | str | None:
        """Decode a byte string from a table with this character set. Return other values as is."""
        if isinstance(value, bytes):
            unknown = charsets.UNKNOWN if self.tokens.has_escapes else ""
            connection = self._connection_charset or unknown
            return charsets.decode(value, table=charset or unknown, connection=connection)
        return value
