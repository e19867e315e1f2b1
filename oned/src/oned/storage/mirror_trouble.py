"""The reasons why the copy in MySQL can be behind, each with its remedy.

They are shown without a login. MySQL's own message may quote a row, so only the log has it.
"""

from dataclasses import dataclass
from enum import Enum

from oned.base.advice import Advice, here


class Trouble(Enum):
    """A cause, as a clause, and its remedy, as a sentence without the full stop.

    A third text is the remedy on Kubernetes, if that differs.
    """

    DOWN = "MySQL cannot be reached", "Start MySQL, or repair the connection to it"
    SLOW = "MySQL is slow or does not answer", "Check MySQL's process, disk and SHOW PROCESSLIST"
    LOCKED = "the tables are locked", "End the MySQL session that holds the lock"
    READ_ONLY = "MySQL is read-only", "Make MySQL writable"
    FULL = "MySQL is full", "Give MySQL more space"
    CROWDED = "MySQL has too many connections", "Allow more connections to MySQL"
    LOGIN = (
        "MySQL refuses the login",
        (
            "Repair the account in MySQL, correct the password's file, or correct USER and PASSWD"
            " in oned.conf and restart oned"
        ),
        "Repair the account in MySQL, or correct spec.database.mysql and its Secret",
    )
    FILES = (
        "its password or CA cannot be read",
        "Repair PASSWD_FILE and CA_FILE of oned.conf",
        "Repair the Secrets of spec.database.mysql",
    )
    NO_TLS = (
        "MySQL offers no TLS",
        "Turn on TLS in MySQL, or allow clear text with INSECURE = YES in DB of oned.conf",
        "Turn on TLS in MySQL, or allow clear text with spec.database.mysql.insecure",
    )
    TLS = (
        "MySQL's certificate is not trusted, or is for another host",
        "Give MySQL a certificate for SERVER, and name a private CA in DB/CA_FILE of oned.conf",
        (
            "Give MySQL a certificate for its host, and name a private CA in"
            " spec.database.mysql.caSecretRef"
        ),
    )
    PRIVILEGES = (
        "its user lacks privileges",
        "GRANT ALL on the schema to the USER of oned.conf",
        "GRANT ALL on the schema to the user in spec.database.mysql",
    )
    FOREIGN = (
        "the schema has content that it must not overwrite",
        "Give the server a schema of its own (DB_NAME in oned.conf). Its log says what is there",
        "Choose another spec.database.mysql.schemaPrefix. The server's log says what is there",
    )
    DUMP = (
        "the schema holds a dump",
        "Restart oned to load the dump",
        "Delete the server's pod to load the dump",
    )
    ALTERED = "the tables were altered", "Drop all tables of the schema: the server recreates them"
    REFILL = "the tables are being replaced", "Wait until the server has filled the tables again"
    OTHER = "copying fails", "See the logs of oned and MySQL"

    def __init__(self, cause: str, remedy: str, on_kubernetes: str = "") -> None:
        self.cause = cause
        self.advice = Advice(remedy, kubernetes=on_kubernetes)

    @property
    def remedy(self) -> str:
        """The remedy that fits this server's installation."""
        return self.advice.fit(here())

    def message(self, text: str) -> Message:
        """Wrap an error's text with this cause and remedy, for use as an exception's argument."""
        return Message(text, self)


@dataclass(frozen=True, slots=True)
class Message:
    """The text of an error, which prints with its remedy."""

    text: str
    trouble: Trouble

    def __str__(self) -> str:
        if self.trouble in (Trouble.OTHER, Trouble.FOREIGN):  # their remedies point to this text
            return self.text
        return f"{self.text}. {self.trouble.remedy}"

    @staticmethod
    def of(error: Exception) -> Message:
        """Return the ``Message`` that an exception carries, or its text with ``Trouble.OTHER``."""
        if error.args and isinstance(message := error.args[0], Message):
            return message
        return Message(str(error) or repr(error), Trouble.OTHER)
