"""Fuzzes peer frames. Each must be refused as malformed, or decode to one that can be encoded."""

from random import Random

from oned.base.errors import PeerError
from oned.node.transport.codec import (
    PROTOCOL,
    Adopt,
    CallAck,
    CallCancel,
    CallChunk,
    Hello,
    decode,
    encode,
)
from oned.raft.messages import (
    AppendReply,
    AppendRequest,
    ReadIndexReply,
    ReadIndexRequest,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from oned.raft.types import Configuration, Entry, Index, Member, ServerId, Term
from proof.fuzz.mutation import mutated

_MEMBER = Member(ServerId(1), "zone-1", "http://zone-1:2633/RPC2", "zone-1:2635", voter=True)
_ENTRIES = (
    Entry(Index(8), Term(3), b'[1,[["DELETE FROM acl WHERE oid = ?",[1]]]]'),
    Entry(Index(9), Term(3), b"", Configuration((_MEMBER,))),
)
_T, _A, _B, _I = Term(3), ServerId(0), ServerId(1), Index(7)
FRAMES = tuple(
    encode(frame)
    for frame in (
        Hello(PROTOCOL, "zone", _A, "disk", initialised=True, supports=("a", "b")),
        Adopt("zone", _A, _T, _B),
        VoteRequest(_T, _A, _B, _I, _T, pre=True, transfer=False),
        VoteReply(_T, _A, _B, granted=True, pre=False),
        AppendRequest(_T, _A, _B, _I, _T, _ENTRIES, _I, 1),
        AppendReply(_T, _A, _B, success=True, index=_I, round=1),
        TimeoutNow(_T, _A, _B),
        ReadIndexRequest(_T, _A, _B, 1),
        ReadIndexReply(_T, _A, _B, 1, _I),
        CallChunk(1, is_reply=False, data=b"r{}", is_last=True),
        CallAck(1),
        CallCancel(1),
    )
)
_WORDS = (
    *(b"\x00", b"\xc0", b"\xc3", b"\xff", b"\xcf" + b"\xff" * 8, b"\xd3\x80" + b"\x00" * 7),
    *(b"\xdd\xff\xff\xff\xff", b"\xc6\xff\xff\xff\xff", b"\x91" * 5000, b"\xa2\xff\xfe"),
    *FRAMES,
)


def fuzz_frame(seed: int, number: int) -> str:
    """What became of one mutated frame: ``refused`` or ``accepted``.

    Raises:
        Exception: anything else than a ``PeerError``, which would end a server's connection loop.
    """
    random = Random(f"{seed} frame {number}")
    try:
        frame = decode(mutated(random, random.choice(FRAMES), _WORDS))
    except PeerError:
        return "refused"
    assert decode(encode(frame)) == frame
    return "accepted"
