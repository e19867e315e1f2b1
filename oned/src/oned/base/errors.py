"""The exception tree of the daemon.

OnedError
├── ConfigError             oned.conf or the environment is wrong (line, allowed values)
├── TemplateError           a template or configuration text does not parse
├── StorageError            the database cannot be opened, read or written
│   ├── ForeignDatabase     it belongs to another zone or another server, or has another history
│   │   └── Superseded      the zone was rebuilt without it
│   ├── DatabaseFailed      an I/O error, which may be temporary
│   │   └── DatabaseFull    there is no space left
│   ├── DatabaseDamaged     it is corrupt
│   ├── NewerRelease        its data, or the leader's, needs a newer version of oned
│   └── Nondeterminism      a committed statement failed here: this copy has diverged
├── StartAgain              a server that started read-only has room now, and must start as usual
├── PeerError               certificates or peer settings are unusable
├── JoinError               a machine cannot become a server of a zone, or renew its certificates
├── HookError               a hook failed; it is tried again, and leadership stays as it is
└── ProposalError           a change was not made
    ├── NotLeader           certainly not made: this server does not lead (any more)
    ├── Busy                certainly not made: too much is in flight, try again
    ├── MembershipPending   certainly not made: another membership change is under way, or too
    │                       few servers answer for this one
    ├── Rejected            certainly not made, though committed: its statements contradict
    │                       the tables in the same way on every server (duplicate key)
    └── OutcomeUnknown      it may have been made, or may be made later
"""


def describe(error: BaseException) -> str:
    """Return an error's message or, if that is empty, "timed out" or the name of its class.

    asyncio's timeouts have no message.
    """
    return str(error) or ("timed out" if isinstance(error, TimeoutError) else type(error).__name__)


def without_frames[E: BaseException](error: E) -> E:
    """Remove an error's traceback and the errors that caused it, and return it.

    Do this to an error that is kept in a variable or a future. Its traceback would refer to the
    frame that keeps it, and that cycle holds a whole request until the next garbage collection.
    """
    error.__cause__ = error.__context__ = None
    return error.with_traceback(None)


class OnedError(Exception):
    """The base class of all expected errors."""


class ConfigError(OnedError):
    """oned.conf or the environment is wrong. The message names the line and the allowed values."""


class TemplateError(OnedError):
    """A template text does not parse. ``attribute`` and ``reason`` are as in a ``Failure``."""

    def __init__(self, *args: object, attribute: str = "", reason: str = "") -> None:
        """Store the name of the faulty template ``attribute``, and the ``reason`` (by default
        the message).
        """
        super().__init__(*args)
        self.attribute, self.reason = attribute, reason or str(self)


class StorageError(OnedError):
    """The database cannot be opened, read or written."""


class ForeignDatabase(StorageError):
    """The database belongs to another zone or another server, or has another history."""


class Superseded(ForeignDatabase):
    """The zone was rebuilt without this database."""


class DatabaseFailed(StorageError):
    """A read or write failed, or was lost. Reopen the database to find out what is durable."""


class DatabaseFull(DatabaseFailed):
    """There is no space left for the database."""


class DatabaseDamaged(StorageError):
    """The database is corrupt, so none of its content can be trusted."""


class NewerRelease(StorageError):
    """The data needs a newer version of oned.

    The server stops, and leaves its database unchanged.
    """

    def __init__(self, what: str) -> None:
        """Build the message from the problem ``what``, and the advice to start the newer
        release.
        """
        super().__init__(f"{what}: start this server with the newer release again")


class Nondeterminism(StorageError):
    """A committed statement failed only on this server, which would diverge if it continued."""


class StartAgain(OnedError):
    """A server that started on a full disk has room now, and must repeat its start."""


class PeerError(OnedError):
    """Certificates or peer settings are unusable."""


class JoinError(OnedError):
    """A machine cannot become a server of a zone, or renew its certificates."""


class HookError(OnedError):
    """A leader hook failed. It is retried for as long as the server keeps its role."""


class ProposalError(OnedError):
    """A change was not made, or may not have been made."""


class NotLeader(ProposalError):
    """The change was not made: this server is not the leader, or not in the requested term."""


class Busy(ProposalError):
    """The change was not made: the queue of proposals is full."""


class KeyMissing(Busy):
    """The change was not made: this server lacks the key that encrypts its credentials."""


class MembershipPending(ProposalError):
    """The membership was not changed: another change is pending, or the quorum would be lost."""


class Rejected(ProposalError):
    """The entry was committed, but a database constraint rejected it on every server."""


class OutcomeUnknown(ProposalError):
    """Leadership was lost after the proposal: it may have been made, or may be later."""
