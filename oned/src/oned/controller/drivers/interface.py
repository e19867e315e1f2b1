"""The interface between the server and the drivers that act on hosts."""

from collections.abc import AsyncIterator, Callable, Hashable, Mapping
from typing import Protocol

from oned.agent.protocol import Order, Query, Report, Result, Token
from oned.agent.protocol.wire import Successor
from oned.base.errors import OnedError

type StoredKeys = Callable[[], Mapping[str, str] | None]
"""Returns the zone's SSH host keys by name, or None if the driver belongs to no zone."""


def no_stored_keys() -> None:
    """Return None, for a driver that knows hosts only from ``known_hosts``."""


class Unreachable(OnedError):
    """The host does not answer, so the outcome is unknown. The message says what to check."""


class Silent(Unreachable):
    """Nothing accepts a connection. Unlike a wrong key or name, this is a reason for fencing."""


class TokenRejected(Unreachable):
    """The host rejected the leader token: it obeys a later leader, or another zone."""

    def __init__(self, *arguments: object, successor: Successor | None = None) -> None:
        """Create the error.

        ``successor`` is the restored copy of this zone that the host obeys, if any.
        """
        super().__init__(*arguments)
        self.successor = successor


class LoginRefused(Unreachable):
    """The host rejected the key, and may block an address that retries too soon."""


class NotAttempted(Unreachable):
    """No login was possible, because this server lacks a key, usable settings or the address."""


class NoAnswer(Unreachable):
    """The host cannot answer this one call now; the connection works."""


class Connection(Protocol):
    """An open connection to one host, which many tasks may use at once.

    Each method raises ``Unreachable`` when the connection is lost, or was silent for ten seconds.
    Cancelling a call, or closing the connection, does not stop the host's work.
    """

    async def run(self, order: Order, progress: Callable[[str], None]) -> Result:
        """Run an order idempotently, and return its result. ``progress`` gets lines of output."""
        ...

    async def ask(self, query: Query) -> Result:
        """Run a query, and return its result."""
        ...

    def reports(
        self, *, hypervisor: str, datastores: str, interval_seconds: float
    ) -> AsyncIterator[Report]:
        """Yield a report now, at each interval, and within two seconds of a domain's change.

        Args:
            hypervisor: the host's VM_MAD, which selects the checks.
            datastores: the directory that has its datastores.
            interval_seconds: between two reports when nothing changes.
        """
        ...

    def close(self) -> None: ...


class Driver(Protocol):
    """Reaches hosts of one kind."""

    async def prepare(self) -> None:
        """Load what a connection needs, so that a failover does not wait for it."""
        ...

    async def connect(self, host: str, token: Token) -> Connection:
        """Connect to a host and send it ``token``.

        The host stores it, and rejects lower ones from then on.

        Raises:
            Unreachable: the connection failed or timed out.
        """
        ...


class Session(Protocol):
    """A login that runs nothing on its host."""

    async def wait_closed(self) -> None:
        """Wait until the host has closed the session, or has not answered for four seconds."""
        ...

    def close(self) -> None: ...


class LoginDriver(Driver, Protocol):
    """A driver for real hosts that can also test logins, so that servers can compare their
    access.
    """

    async def connect(
        self, host: str, token: Token, on_quiet: Callable[[], None] = ...
    ) -> Connection:
        """Connect to a host and send it the leader token, like ``Driver.connect``.

        ``on_quiet`` is called if the host stops answering: within four seconds, with the default
        timeouts.
        """
        ...

    async def log_in(self, host: str, connect_seconds: float) -> Session:
        """Log in as ``connect`` would, but start no agent and send no token.

        Raises:
            Unreachable: it is ``Silent`` if nothing accepts a connection in ``connect_seconds``.
        """
        ...

    async def settings_version(self) -> Hashable:
        """Return a value that changes with the files that a login reads."""
        ...
