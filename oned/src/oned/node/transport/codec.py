"""Frames between peers: one byte of kind, then MessagePack of a fixed shape.

Nothing is decoded that is not one of these shapes, so a frame can carry no code and no
surprise; its length is bounded before it is read.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias, get_type_hints

import msgspec

from oned.errors import PeerError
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
"""Version of the frames; a peer that speaks another one is refused in its greeting."""

DIGESTS = "digests"
"""Answers with digests of its tables, and hears what they came to."""

SAMPLES = "samples"
"""Exchanges monitoring samples."""

SUPPORTS: tuple[str, ...] = (DIGESTS, SAMPLES)
"""What this release can do that a former one of the same protocol cannot, by name.

A former release closes the connection on a frame that it does not know, and passes over fields of
a known one. So a new kind of frame, or a promise that changes what an old one means, gets a name
here, and is used with the peers that say it (``Link.supports``). Names are never reused.
"""

NUMBER_MAX = 2**62
"""Largest term, index or other number in a frame: what is added to it still fits everywhere.

A server keeps the highest term that it hears. One at the end of the range would leave no term for
another election, here and after each restart.
"""

LEASE_SECONDS_MAX = 600.0
"""Longest lease that a leader may count on: its voters elect nobody else for so long."""

FRAME_BYTES = 64 << 20
"""Longest frame: a batch of entries, or one entry as long as the longest XML-RPC message."""


Position: TypeAlias = tuple[Term, Index]
"""A term, and an index of the log."""


@dataclass(frozen=True, slots=True)
class AppliedEntry:
    """The last entry that a server has applied; ``checksum`` is of its data, None if compacted."""

    index: Index
    term: Term
    checksum: int | None


@dataclass(frozen=True, slots=True)
class Holdings:
    """What a server's disk holds.

    Attributes:
        run: a random name for the time since the database was opened.
        opened: its term and its last entry at that time.
        promised: its term, and the last entry that is durable here and committed: whoever opens
            this disk later finds no less.
    """

    run: str
    opened: Position
    promised: Position
    applied: AppliedEntry


@dataclass(frozen=True, slots=True)
class Remembered:
    """The most that a peer is known to have promised, with which disk and in which run."""

    disk: str
    run: str
    promised: Position


@dataclass(frozen=True, slots=True)
class Hello:
    """First frame of both ends, and again whenever it changes: who is here, with which disk.

    Attributes:
        history: see ``oned.model.tables.zone_history``; empty without a zone, and from a former
            release.
        holds: None from a former release.
        remembers: what the sender remembers of the receiver.
        proofs: that the sender is a member, for a receiver that has not heard of it: see
            ``oned.model.tables.recognition``. None from a former release.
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


@dataclass(frozen=True, slots=True)
class Adopt:
    """The leader of ``term`` tells a server that the zone knows its name as ``server_id``.

    Attributes:
        history: the zone's.
        discard: the disk whose content is not the zone's: the server is to begin with another one.
    """

    zone_uuid: str
    server_id: ServerId
    term: Term
    leader: ServerId
    history: str = ""
    discard: str = ""


@dataclass(frozen=True, slots=True)
class DigestRequest:
    """The leader asks what a range of a table holds at one index: see ``node.corruption``."""

    term: Term
    number: int
    index: Index
    table: str
    after: str | int | None
    until: str | int | None


@dataclass(frozen=True, slots=True)
class DigestReply:
    """The answer; empty when the index had gone by."""

    number: int
    digest: str


@dataclass(frozen=True, slots=True)
class DigestVerdict:
    """What the comparison came to: a server whose database is to be replaced, or nobody's."""

    term: Term
    replace: ServerId
    text: str


@dataclass(frozen=True, slots=True)
class SampleData:
    """A message of ``oned.controller.sample_relay``."""

    data: bytes


Frame: TypeAlias = (
    Hello | Adopt | DigestRequest | DigestReply | DigestVerdict | SampleData | Message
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
"""The fields of each frame that hold a number."""


def encode(frame: Frame) -> bytes:
    """The bytes of a frame."""
    return _NUMBERS[type(frame)] + _ENCODER.encode(frame)


def decode(data: bytes) -> Frame:
    """The frame in ``data``.

    Raises:
        PeerError: it is none that this release knows.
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
    """Refuse what no server that follows the protocol says: the core relies on it.

    Raises:
        PeerError: a number out of range, or entries that do not follow each other.
    """
    for name in _INTEGERS[type(frame)]:
        if not NO_SERVER <= getattr(frame, name) <= NUMBER_MAX:
            raise PeerError(f"{type(frame).__name__}: {name} is out of range")
    if isinstance(frame, AppendRequest):
        if not 0 <= frame.lease <= LEASE_SECONDS_MAX:
            raise PeerError("AppendRequest: lease is out of range")
        index, term = frame.prev_index, frame.prev_term
        for entry in frame.entries:
            if entry.index != index + 1 or not term <= entry.term <= frame.term:
                raise PeerError("AppendRequest: the entries do not follow each other")
            index, term = entry.index, entry.term
