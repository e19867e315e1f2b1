"""The values that pass between the steps of a call."""

from msgspec import Struct

from oned.api.long_answers import Streamed
from oned.model.access.callers import Caller
from oned.model.calls.registry import Method, Where
from oned.model.calls.values import Fault, Value
from oned.net.disconnects import Connection
from oned.transactions.fair_scheduling import Work
from oned.transactions.holding import HeldCall


class Envelope(Struct, frozen=True):
    """A request body with its metadata.

    Attributes:
        body: the raw request.
        work: the call's CPU time, and the account that is charged.
        hops: how often it was forwarded.
        linearizable: a read fails unless a leader confirms that it is up to date.
        stale: a read does not wait for that confirmation.
        connection: the client's. A read is cancelled if it is closed.
        is_responding: the response's headers have been sent, as for the calls of a multicall.
        is_chunked: a streamed response uses chunked encoding, which HTTP/1.0 lacks.
        is_vouched: it has the signature of a server, which has authenticated and forwarded it.
        key: its ``Idempotency-Key`` header, if it has one.
        position: its index in a multicall, which all share the ``key``; else None.
        term: the only one in which it may run, or 0. Its sender then does the holding.
    """

    body: bytes
    work: Work
    hops: int = 0
    linearizable: bool = False
    stale: bool = False
    connection: Connection | None = None
    is_responding: bool = False
    is_chunked: bool = True
    is_vouched: bool = False
    key: str | None = None
    position: int | None = None
    term: int = 0


class Request(HeldCall):
    """A parsed call of a ``one.*`` method.

    Attributes:
        name: as the client sent it. It differs from the method's only in ``parse.start``.
        session: the first parameter, if it is a string.
        parameters: the others.
        key: a write's idempotency key, or "". A server that forwards it may give it one.
        parts: the fingerprint that the parts named by a console's call must have, or "".
        caller: its user, once an attempt has authenticated it.
        lost_in: the term in which its last lost attempt was forwarded, or 0.
        sent_in: the same for the current attempt.
    """

    name: str
    method: Method
    session: str | None
    parameters: tuple[Value, ...]
    envelope: Envelope
    key: str = ""
    parts: str = ""
    caller: Caller | None = None
    lost_in: int = 0
    sent_in: int = 0

    @property
    def needs_linearizable_read(self) -> bool:
        """Whether the call must fail rather than read tables that no leader has confirmed."""
        method = self.method
        return method.linearizable and (self.envelope.linearizable or method.where is Where.LEADER)


class SystemRequest(Struct, frozen=True):
    """A parsed call of a ``system.*`` method. See ``xmlrpc.MethodCall`` for ``calls``."""

    name: str
    parameters: tuple[Value, ...]
    calls: tuple[bytes | Fault, ...]
    envelope: Envelope


type Response = bytes | Streamed
