"""Encrypts the credentials in a change before it enters the log, and decrypts them in reads.

So the log, the tables, backups and MySQL hold only markers (see ``at_rest``), while all other code
sees clear text. The cipher is AES-256-SIV, with a key derived from ``one_key``. It is
deterministic: equal credentials have equal markers.

Reads decrypt a marker wherever it is. So that nobody can have a stolen one decrypted by pasting it
into an object, a genuine marker in a change is stored *quoted*: with ``!`` in place of its colon.
Reads restore the colon, and do not decrypt it.
"""

import base64
import hmac
import re
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from oned.base.errors import KeyMissing
from oned.model.accounts import protection, stored_secrets
from oned.model.common import sealing
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import at_rest
from oned.model.tables.at_rest import MARKER, PREFIX, QUOTED_PREFIX, STEM
from oned.model.tables.entry import Change, Reader, Row, Statement, Value
from oned.model.tables.row_changes import Columns, RowChange, subject

_KEY_ID_LENGTH = 8
_NO_KEY = (
    "Nothing was changed: the leader lacks the zone's file one_key, which protects credentials."
    " 'oned check' there says how to get it"
)


class _Cipher:
    """Encrypts with the first of a zone's keys, and decrypts with all of them."""

    def __init__(self, keys: Sequence[bytes]) -> None:
        self._by_id = {
            hmac.digest(key, b"credentials: key ID", "sha256").hex()[:_KEY_ID_LENGTH]: AESSIV(
                hmac.digest(key, b"credentials", "sha512")
            )
            for key in keys
        }
        self._id = next(iter(self._by_id))

    def encrypt(self, secret: str) -> str:
        """Return the marker of a non-empty text."""
        encrypted = self._by_id[self._id].encrypt(secret.encode(errors="surrogatepass"), None)
        return f"{PREFIX}{self._id}{base64.urlsafe_b64encode(encrypted).decode().rstrip('=')}."

    def _decrypt(self, ciphertext: str) -> str | None:
        """Return the text for a marker's key ID and base64; None if none of the keys made it."""
        if (cipher := self._by_id.get(ciphertext[:_KEY_ID_LENGTH])) is None:
            return None
        try:
            encrypted = base64.urlsafe_b64decode(ciphertext[_KEY_ID_LENGTH:] + "==")
            return cipher.decrypt(encrypted, None).decode(errors="surrogatepass")
        except InvalidTag, ValueError:
            return None

    def has_marker(self, text: str) -> bool:
        """Return True if ``text`` contains a genuine marker."""
        return any(self._decrypt(marker[1]) is not None for marker in MARKER.finditer(text))

    def quoted(self, marker: re.Match[str]) -> str:
        """Return a matched marker quoted if it is genuine, and otherwise unchanged."""
        return marker[0] if self._decrypt(marker[1]) is None else _quoted(marker)

    def _unquoted(self, marker: re.Match[str]) -> str:
        """Return a matched marker with its colon if it is genuine, and otherwise unchanged."""
        return marker[0] if self._decrypt(marker[1]) is None else f"{PREFIX}{marker[1]}."

    def _clear(self, marker: re.Match[str]) -> str:
        """Return a matched marker's text, escaped if it is in JSON; the marker if that fails."""
        if (secret := self._decrypt(marker[1])) is None:
            return marker[0]
        return stored_secrets.json_string(secret)[1:-1] if marker.string[0] == "{" else secret

    def _text(self, stored: str) -> str:
        """Return a stored text with its markers decrypted, and its quoted ones restored."""
        text = MARKER.sub(self._clear, stored)
        return at_rest.MARKER_OR_QUOTED.sub(self._unquoted, text) if QUOTED_PREFIX in text else text

    def row(self, stored: Iterable[Value]) -> Row:
        """Return the values of a stored row as they were before encryption."""
        return tuple([self._text(v) if type(v) is str and STEM in v else v for v in stored])

    def columns(self, stored: Columns | None) -> Columns | None:
        """Return a stored row's values by name as they were before encryption; None for None."""
        return stored and dict(zip(stored, self.row(stored.values()), strict=True))


class Credentials:
    """Encrypts and decrypts for one database. It does neither until the zone is protected.

    Without the zone's key, as in ``onedb``, reads return the markers.

    Attributes:
        is_protected: the zone protects its credentials.
        own_key: the key that was last offered, whether or not it is the zone's.
        key_file: reads this server's ``one_key`` again. It is called when the zone changes its key.
    """

    def __init__(self) -> None:
        self.is_protected = False
        self.key_file: Callable[[], AttributeCipher | None] = lambda: None
        self._lock = threading.Lock()
        self._zone_key: sealing.KeyRows | None = None
        self.own_key: AttributeCipher | None = None
        self._cipher: _Cipher | None = None

    def lacks_key(self) -> bool:
        """Return True if the zone is protected, and this server does not have its key."""
        return self.is_protected and self._cipher is None

    def has_marker(self, text: str) -> bool:
        """Return True if ``text`` contains a marker that this server can decrypt."""
        cipher = self._cipher
        return cipher is not None and PREFIX in text and cipher.has_marker(text)

    def follow(self, reader: Reader) -> bool:
        """Read whether the zone is protected, and by which key. Return True if that has changed."""
        zone_key = sealing.KeyRows.read(reader) if protection.is_on(reader) else None
        if zone_key == self._zone_key:
            return False
        key = zone_key and (zone_key.complete(self.own_key) or zone_key.complete(self.key_file()))
        with self._lock:
            self._zone_key = zone_key
            self._cipher = _Cipher(key.keys) if key else None
            self.is_protected = zone_key is not None
        return True

    def offer(self, own_key: AttributeCipher | None) -> bool:
        """Remember this server's key. Return True if it makes unreadable credentials readable.

        Do not call this during a decision, whose markers would then count as pasted.
        """
        with self._lock:
            self.own_key = own_key
            if self._zone_key and not self._cipher and (key := self._zone_key.complete(own_key)):
                self._cipher = _Cipher(key.keys)
                return True
        return False

    def decrypted(self, rows: list[Row]) -> list[Row]:
        """Return the result of a SELECT with its credentials in clear text."""
        if (cipher := self._cipher) is not None:
            for row in rows:
                for value in row:
                    if type(value) is str and STEM in value:  # Most results have no marker.
                        return list(map(cipher.row, rows))
        return rows

    def decrypting(self, rows: Iterable[Row]) -> Iterable[Row]:
        """Return the rows of a cursor, each of which is decrypted when it is fetched."""
        cipher = self._cipher
        return rows if cipher is None else map(cipher.row, rows)

    def decrypted_changes(self, changes: list[RowChange]) -> list[RowChange]:
        """Return the changes of rows with their credentials in clear text."""
        if (cipher := self._cipher) is None:
            return changes
        return [
            RowChange(table, key, cipher.columns(before), cipher.columns(after))
            for table, key, before, after in changes
        ]

    def encrypted(self, change: Change, reader: Reader) -> Change:
        """Return ``change`` as it is to be stored in the database that ``reader`` reads.

        Raises:
            KeyMissing: this server lacks the key, and the change adds or copies a credential.
        """
        if not self.is_protected:
            return change
        if (cipher := self._cipher) is None:
            return change if change.is_replayed else _without_key(change, reader)
        statements = change.statements
        if not change.is_replayed and _has_prefix(statements):
            statements = tuple(_with_markers(each, cipher.quoted) for each in statements)
        return Change(_hidden(statements, cipher.encrypt))


def encrypted_with(key: AttributeCipher, change: Change) -> Change:
    """Return a new zone's first ``change`` with its credentials encrypted by ``key``."""
    return Change(_hidden(change.statements, _Cipher(key.keys).encrypt))


def _has_prefix(statements: Iterable[Statement]) -> bool:
    """Return True if a parameter may contain a marker. Few changes have one."""
    for statement in statements:
        for value in statement.parameters:
            if isinstance(value, str) and PREFIX in value:
                return True
    return False


def _quoted(marker: re.Match[str]) -> str:
    """Return the quoted form of a matched marker."""
    return f"{QUOTED_PREFIX}{marker[1]}."


def _with_markers(statement: Statement, replace: Callable[[re.Match[str]], str]) -> Statement:
    """Return the statement with ``replace`` applied to each marker in its parameters."""
    sql, parameters = statement
    values = [
        MARKER.sub(replace, value) if isinstance(value, str) and PREFIX in value else value
        for value in parameters
    ]
    return Statement(sql, tuple(values))


@lru_cache(1024)
def _target(sql: str) -> tuple[str, tuple[str, ...]] | None:
    """Return a statement's table, and each parameter's column; None if it stores no credential."""
    row = subject(sql)
    if row is None or row.table not in at_rest.TABLES or sql.startswith("DELETE"):
        return None
    if sql.startswith("INSERT"):
        return row.table, tuple(re.findall(r"\w+", sql[sql.index("(") : sql.index(")")]))
    return row.table, tuple(re.findall(r"(\w+) ?= ?\?", sql))


def _hidden(statements: Sequence[Statement], hide: stored_secrets.Hide) -> tuple[Statement, ...]:
    """Return the statements with ``hide`` applied to each credential in their parameters."""
    stored = list(statements)
    for position, (sql, parameters) in enumerate(statements):
        if target := _target(sql):
            if (values := stored_secrets.hidden(*target, parameters, hide)) != parameters:
                stored[position] = Statement(sql, values)
    return tuple(stored)


def _without_key(change: Change, reader: Reader) -> Change:
    """Return a change as a server stores it that cannot tell genuine markers from others.

    The markers of the rows that it replaces may be written back. So users can still be disabled,
    and VMs stopped. In tables without credentials, all markers are quoted.

    Raises:
        KeyMissing: the change has a credential in clear text, or a marker from elsewhere.
    """
    stored = Counter[str]()
    for sql, parameters in change.statements:
        if (written := subject(sql)) and written.table in at_rest.TABLES:
            select = f"SELECT * FROM {written.table} WHERE {written.column} = ?"  # noqa: S608
            for row in reader.rows(select, (parameters[written.parameter],)):
                stored |= _markers(row)
    statements = []
    for statement in change.statements:
        if _target(statement.sql) is None:
            statements.append(_with_markers(statement, _quoted))
        elif _markers(statement.parameters) - stored or _has_credential(statement):
            raise KeyMissing(_NO_KEY)
        else:
            statements.append(statement)
    return Change(tuple(statements))


def _has_credential(statement: Statement) -> bool:
    """Return True if the statement stores a credential in clear text."""
    return _hidden([statement], lambda _secret: "") != (statement,)


def _markers(values: Row) -> Counter[str]:
    """Count how often each marker occurs in ``values``."""
    return Counter(marker for value in values for marker in MARKER.findall(str(value)))
