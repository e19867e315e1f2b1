"""Encodes frames between peers: one byte for the type, then MessagePack with a fixed schema.

Only these schemas are decoded, so a frame cannot carry code or unexpected types. Its length is
limited before it is read.
"""

from dataclasses import astuple, dataclass, field
from typing import get_type_hints

import msgspec

from oned.base.errors import PeerError
from oned.fitness.reports import FitnessReport
from oned.raft.messages import (
    AppendReply,
    AppendRequest,
    Message,
    ReadIndexReply,
    ReadIndexRequest,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from oned.raft.types import NO_SERVER, Index, ServerId, Term

PROTOCOL = 1
"""The protocol version. A peer with another version is refused in the handshake."""

REQUIRED = frozenset({"digests", "samples", "fitness", "calls"})
"""The features of the protocol without which a peer is refused."""

CLIENTS = "clients"
"""The feature that adds the frame ``ClientConnections``."""

SUPPORTS: tuple[str, ...] = tuple(sorted({*REQUIRED, CLIENTS}))
"""The features of the protocol that this server announces in its handshake.

A server closes the connection on an unknown frame, and ignores unknown fields of a known one. A new
type of frame, or a new meaning of an existing one, therefore gets a name here, and is used only
with peers that announce it in ``Hello.supports``. Names are never reused.
"""

NUMBER_MAX = 2**62
"""The largest term, index or other number in a frame. It leaves room for increments.

A server keeps the highest term that it sees, even across restarts. A term at the end of the range
would leave none for another election.
"""

LEASE_SECONDS_MAX = 600.0
"""The longest lease that a leader may request. Its voters elect no other leader during it."""

FRAME_BYTES = 64 << 20
"""The largest frame: a batch of entries, or one entry as large as the largest XML-RPC message."""


type Position = tuple[Term, Index]
"""A term and a log index."""


@dataclass(frozen=True, slots=True)
class AppliedEntry:
    """A server's last applied entry. ``checksum`` covers its data, and is None if compacted."""

    index: Index
    term: Term
    checksum: int | None


@dataclass(frozen=True, slots=True)
class Holdings:
    """The state of a server's disk.

    Attributes:
        run: a random ID that changes whenever the database is opened.
        opened: the term and the last index when it was opened.
        promised: the term, and the last index that is both durable here and committed. The disk
            must never have less later.
    """

    run: str
    opened: Position
    promised: Position
    applied: AppliedEntry


@dataclass(frozen=True, slots=True)
class Remembered:
    """The highest position that a peer is known to have promised, with its disk and run."""

    disk: str
    run: str
    promised: Position


@dataclass(frozen=True, slots=True)
class Hello:
    """The handshake: the sender's identity and disk. Both ends send it first, and on changes.

    Attributes:
        history: see ``oned.model.tables.zone_history``. Empty if the sender has no zone, or does
            not report histories.
        holds: None if the sender does not report its disk's state.
        remembers: the sender's record of the receiver.
        proofs: proofs of the sender's membership, for a receiver that does not list it: see
            ``oned.model.tables.recognition``. May be empty.
        addresses: both ends' addresses according to the sender (``oned.node.address_conflicts``).
    """

    protocol: int
    zone_uuid: str
    server_id: ServerId
    disk: str
    initialised: bool
    supports: tuple[str, ...] = ()
    history: str = ""
    holds: Holdings | None = None
    remembers: Remembered | None = None
    proofs: tuple[bytes, ...] = ()
    addresses: tuple[tuple[str, str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class Adopt:
    """The leader of ``term`` assigns ``server_id`` to the receiver.

    Attributes:
        history: the zone's history.
        discard: the ID of a disk with foreign data, which the receiver must replace.
    """

    zone_uuid: str
    server_id: ServerId
    term: Term
    leader: ServerId
    history: str = ""
    discard: str = ""


@dataclass(frozen=True, slots=True)
class DigestRequest:
    """The leader asks for the digest of a table's range at one index: see ``node.corruption``."""

    term: Term
    number: int
    index: Index
    table: str
    after: str | int | None
    until: str | int | None


@dataclass(frozen=True, slots=True)
class DigestReply:
    """A digest, which is empty if the server was already past the index."""

    number: int
    digest: str


@dataclass(frozen=True, slots=True)
class DigestVerdict:
    """The result of a comparison.

    ``replace`` is the server that must replace its database, if any.
    """

    term: Term
    replace: ServerId
    text: str


@dataclass(frozen=True, slots=True)
class SampleData:
    """A message of ``oned.controller.sample_relay``."""

    data: bytes


@dataclass(frozen=True, slots=True)
class CallChunk:
    """A part of the request or the reply of call ``number``. It may contain a password."""

    number: int
    is_reply: bool
    data: bytes = field(repr=False)
    is_last: bool


@dataclass(frozen=True, slots=True)
class CallAck:
    """Acknowledges ``size`` more bytes of chunks: see ``call_streams``."""

    size: int


@dataclass(frozen=True, slots=True)
class CallCancel:
    """The sender no longer waits for the reply to its call ``number``."""

    number: int


@dataclass(frozen=True, slots=True)
class ClientConnections:
    """A change of the connections that clients have to the sender: see ``oned.net.accepted``.

    Attributes:
        answering: those on which the sender, which does not lead, is about to answer a request.
    """

    opened: tuple[bytes, ...] = ()
    closed: tuple[bytes, ...] = ()
    answering: tuple[bytes, ...] = ()


type Frame = (
    Hello
    | Adopt
    | DigestRequest
    | DigestReply
    | DigestVerdict
    | SampleData
    | FitnessReport
    | CallChunk
    | CallAck
    | CallCancel
    | ClientConnections
    | Message
)

_KINDS: tuple[type, ...] = (
    Hello,
    Adopt,
    VoteRequest,
    VoteReply,
    AppendRequest,
    AppendReply,
    TimeoutNow,
    ReadIndexRequest,
    ReadIndexReply,
    DigestRequest,
    DigestReply,
    DigestVerdict,
    SampleData,
    FitnessReport,
    CallChunk,
    CallAck,
    CallCancel,
    ClientConnections,
)
_NUMBERS = {kind: bytes((number,)) for number, kind in enumerate(_KINDS)}
_DECODERS: tuple[msgspec.msgpack.Decoder[Frame], ...] = tuple(
    msgspec.msgpack.Decoder(kind) for kind in _KINDS
)
_ENCODER = msgspec.msgpack.Encoder()
_INTEGERS = {
    kind: tuple(
        name
        for name, hint in get_type_hints(kind).items()
        if getattr(hint, "__supertype__", hint) is int
    )
    for kind in _KINDS
}
"""The integer fields of each type of frame."""


def encode(frame: Frame) -> bytes:
    return _NUMBERS[type(frame)] + _ENCODER.encode(frame)


def decode(data: bytes) -> Frame:
    """Decode and validate a frame.

    Raises:
        PeerError: the frame is unknown or malformed.
    """
    if not data or data[0] >= len(_DECODERS):
        raise PeerError("a frame of an unknown kind")
    try:
        frame = _DECODERS[data[0]].decode(memoryview(data)[1:])
    except (msgspec.MsgspecError, ValueError, OverflowError, RecursionError) as error:
        raise PeerError(f"a malformed frame: {error}") from error
    _check(frame)
    return frame


def _check(frame: Frame) -> None:
    """Reject values that no correct server sends, since the Raft core trusts its input.

    Raises:
        PeerError: a number is out of range, or entries are not consecutive.
    """
    for name in _INTEGERS[type(frame)]:
        if not NO_SERVER <= getattr(frame, name) <= NUMBER_MAX:
            raise PeerError(f"{type(frame).__name__}: {name} is out of range")
    if isinstance(frame, FitnessReport):
        timing = frame.timing
        ages = [transfer.age_seconds for transfer in frame.transfers]
        times = (timing.sent, timing.wall, timing.echo or 0.0, timing.held, frame.uptime, *ages)
        *belief, leap = astuple(timing.belief) if timing.belief else (None,)
        if not all(abs(value or 0) <= NUMBER_MAX for value in (*times, *belief, *(leap or ()))):
            raise PeerError("FitnessReport: a time is out of range")
    elif isinstance(frame, AppendRequest):
        if not 0 <= frame.lease <= LEASE_SECONDS_MAX:
            raise PeerError("AppendRequest: lease is out of range")
        index = frame.prev_index
        term = frame.prev_term
        for entry in frame.entries:
            if entry.index != index + 1 or not term <= entry.term <= frame.term:
                raise PeerError("AppendRequest: the entries do not follow each other")
            index = entry.index
            term = entry.term
