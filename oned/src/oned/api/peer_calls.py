"""Typed calls between the servers of a zone, over their mutually authenticated peer connection.

A feature declares a ``Procedure``, and registers its handler with ``PeerCalls.serve``. It calls the
leader with ``Leader.call``, and any other member with ``PeerCalls.call``. A call returns the
procedure's reply or raises ``PeerFailure``, and runs at most once unless it is idempotent.

A zone may mix releases, so a procedure's name never changes, and new fields need defaults.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, cast

import msgspec
import structlog
from msgspec import Raw, Struct

from oned.base.errors import ProposalError, StorageError
from oned.model.calls import failures
from oned.model.calls.failures import Code, Failure, FailureKind, internal_error, lost, transient
from oned.node.call_channel import DATA_BYTES, CallChannel, NoReply, NotRun
from oned.raft.types import Member
from oned.transactions.database import ReplicatedDatabase

SECONDS_MAX = 90.0
"""The longest timeout of a call. A handler that runs for longer is cancelled."""


_log = structlog.get_logger()


@dataclass(frozen=True)
class Procedure[Request, Reply]:
    """Declares a call between servers. Its request and reply travel as JSON.

    Attributes:
        writes: it may change something. It is then finished even if its caller leaves, and its
            outcome is unknown if the reply is lost.
        seconds: the caller's timeout.
        is_idempotent: running it twice does no harm, so ``Leader.call`` repeats it on a new leader.
    """

    name: str
    request: type[Request]
    reply: type[Reply]
    writes: bool
    seconds: float = 10.0
    is_idempotent: bool = False


class Cause(StrEnum):
    """Why a call between servers failed. These codes are stable, unlike a failure's text."""

    NOT_RUN = "not_run"
    """The peer was unreachable, busy or not the leader. The call may go to another server."""

    UNAVAILABLE = "unavailable"
    """No reply came in time, or the handler lost leadership or its database. It may have run."""

    FAILED = "failed"
    """The handler raised a failure of its own, or the peer cannot serve this request."""


class PeerFailure(Failure):
    """A failed call between servers: the ``Failure`` to show to the client, with its ``cause``."""

    def __init__(self, cause: Cause, failure: Failure) -> None:
        super().__init__(failure.code, failure.text)
        vars(self).update(vars(failure))
        self.cause = cause


@dataclass(frozen=True)
class Destination:
    """The server that a call goes to.

    Attributes:
        term: if set, the call runs only if the member leads in this term. So a request that the
            network delivers late cannot run after the member is elected again.
        is_replaced: returns True once another server leads instead of the member.
        is_slow: its disks are slow, so the timeout is ``SECONDS_MAX``.
    """

    member: Member
    term: int | None = None
    is_replaced: Callable[[], bool] = lambda: False
    is_slow: bool = False


class _RequestMessage(Struct, frozen=True):
    procedure: str
    request: Raw
    address: str
    term: int | None


class _Succeeded(Struct, frozen=True, tag="succeeded"):
    reply: Raw


class _Failed(Struct, frozen=True, tag="failed"):
    cause: Cause
    code: Code
    text: str
    kind: FailureKind
    attribute: str
    reason: str


_OUTCOMES: msgspec.json.Decoder[_Succeeded | _Failed] = msgspec.json.Decoder(_Succeeded | _Failed)


class PeerCalls:
    """Holds one server's handlers, and makes its calls to other servers."""

    def __init__(self, database: ReplicatedDatabase) -> None:
        self._database = database
        self._channel: CallChannel | None = None
        self._procedures: dict[str, Procedure[Any, Any]] = {}
        self._handlers: dict[str, Callable[[Any, str], Awaitable[Any]]] = {}

    def attach(self, channel: CallChannel) -> None:
        """Start sending and answering calls over ``channel``, the Raft node's peer connections."""
        self._channel = channel
        channel.answer = self._answer

    async def stop(self) -> None:
        """Decline further calls, wait briefly for the running ones, and cancel the rest."""
        if self._channel is not None:
            await self._channel.stop_serving()

    def serve[Request, Reply](
        self,
        procedure: Procedure[Request, Reply],
        handler: Callable[[Request, str], Awaitable[Reply]],
    ) -> None:
        """Register a procedure's handler, which gets the request and the client's address."""
        self._procedures[procedure.name] = procedure
        self._handlers[procedure.name] = handler

    async def call[Request, Reply](
        self,
        destination: Destination,
        procedure: Procedure[Request, Reply],
        request: Request,
        address: str = "",
    ) -> Reply:
        """Run a procedure on another server, for the client at ``address``, and return its reply.

        Raises:
            PeerFailure: the request could not be sent, the handler failed, or there is no reply.
        """
        name = destination.member.name
        if self._channel is None:
            raise _unserved(procedure.name)
        encoded = Raw(msgspec.json.encode(request))
        peer = f"server {name}" if destination.term is None else "the leader"
        message = _RequestMessage(procedure.name, encoded, address, destination.term)
        if len(data := msgspec.json.encode(message)) > DATA_BYTES:
            raise PeerFailure(Cause.FAILED, internal_error(f"The request is too large for {peer}"))
        try:
            reply = await self._channel.call(
                name,
                data,
                writes=procedure.writes,
                seconds=SECONDS_MAX if destination.is_slow else procedure.seconds,
                is_replaced=destination.is_replaced,
            )
        except NotRun as error:
            failure = transient(f"Cannot process request, {peer} {error}")
            raise PeerFailure(Cause.NOT_RUN, failure) from None
        except NoReply as error:
            failure = lost(f"{peer} {error}", writes=procedure.writes)
            raise PeerFailure(Cause.UNAVAILABLE, failure) from None
        return _decode_reply(procedure, reply)

    async def run[Request, Reply](
        self, procedure: Procedure[Request, Reply], request: Request, address: str = ""
    ) -> Reply:
        """Run a procedure's handler on this server, and return its reply.

        Raises:
            PeerFailure: there is no handler, or it raised any exception or timed out.
        """
        if (handler := self._handlers.get(procedure.name)) is None:
            raise _unserved(procedure.name)
        try:
            async with asyncio.timeout(SECONDS_MAX):
                return cast("Reply", await handler(request, address))
        except Failure as error:
            raise PeerFailure(Cause.FAILED, error) from None
        except ProposalError as error:
            raise PeerFailure(Cause.UNAVAILABLE, failures.from_proposal(error)) from None
        except StorageError:
            raise PeerFailure(Cause.UNAVAILABLE, transient(failures.NO_DATABASE)) from None
        except TimeoutError:
            failure = lost("the call took too long", writes=procedure.writes)
            raise PeerFailure(Cause.UNAVAILABLE, failure) from None
        except Exception:  # noqa: BLE001 - the root of a call
            _log.exception("a peer's call failed unexpectedly", procedure=procedure.name)
            reason = f"internal error, see the log of server {self._database.status().server_id}"
            raise PeerFailure(Cause.FAILED, lost(reason, writes=procedure.writes)) from None

    async def _answer(self, data: bytes) -> bytes:
        """Run a peer's encoded request, and return the encoded reply or failure."""
        try:
            procedure, request, address = self._decode_request(data)
            reply = await self.run(procedure, request, address)
        except PeerFailure as failure:
            return _encode_failure(failure.cause, failure)
        encoded = msgspec.json.encode(_Succeeded(Raw(msgspec.json.encode(reply))))
        if len(encoded) > DATA_BYTES:
            too_large = lost("another server's reply is too large", writes=procedure.writes)
            return _encode_failure(Cause.FAILED, too_large)
        return encoded

    def _decode_request(self, data: bytes) -> tuple[Procedure[Any, Any], Any, str]:
        """Return the procedure, the request and the client's address from a peer's message.

        Raises:
            PeerFailure: it is malformed, has no handler here, or is meant for another leader.
        """
        database = self._database
        try:
            message = msgspec.json.decode(data, type=_RequestMessage)
            if message.term is not None and not (
                database.leads() and database.term == message.term
            ):
                raise PeerFailure(Cause.NOT_RUN, transient(failures.NO_LEADER))
            if (procedure := self._procedures.get(message.procedure)) is None:
                raise _unserved(message.procedure)
            request = msgspec.json.decode(message.request, type=procedure.request)
        except msgspec.DecodeError as error:
            failure = internal_error(f"Another server cannot read the request: {error}")
            raise PeerFailure(Cause.FAILED, failure) from None
        return procedure, request, message.address


def _unserved(name: str) -> PeerFailure:
    """Build the failure for a procedure that the called server has no handler for."""
    text = f"Cannot process request, another server does not serve {name}: see 'onezone check'"
    return PeerFailure(Cause.FAILED, transient(text))


def _encode_failure(cause: Cause, failure: Failure) -> bytes:
    """Encode a failure as a reply. Its texts may quote a user's input, so they are truncated."""
    texts = (failure.text, failure.attribute, failure.reason)
    text, attribute, reason = (str(full)[: DATA_BYTES // 32] for full in texts)
    return msgspec.json.encode(_Failed(cause, failure.code, text, failure.kind, attribute, reason))


def _decode_reply[Reply](procedure: Procedure[Any, Reply], data: bytes) -> Reply:
    """Return the reply in a peer's message. Raise ``PeerFailure`` if it is a failure or invalid."""
    try:
        outcome = _OUTCOMES.decode(data)
        if isinstance(outcome, _Succeeded):
            return msgspec.json.decode(outcome.reply, type=procedure.reply)
    except msgspec.DecodeError:
        failure = lost("another server's reply cannot be read", writes=procedure.writes)
    else:
        failure = Failure(
            outcome.code,
            outcome.text,
            kind=outcome.kind,
            attribute=outcome.attribute,
            reason=outcome.reason,
        )
        raise PeerFailure(outcome.cause, failure)
    raise PeerFailure(Cause.FAILED, failure)
