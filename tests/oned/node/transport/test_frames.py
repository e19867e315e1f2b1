"""Frames between peers: what was said is what is heard, and noise is refused."""

import contextlib

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from oned.base.errors import PeerError
from oned.node.transport import codec
from oned.node.transport.codec import Adopt, Hello
from oned.raft.messages import (
    AppendReply,
    AppendRequest,
    ReadIndexReply,
    ReadIndexRequest,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from oned.raft.types import Configuration, Entry, Member

whole = st.integers(0, 2**62)
members = st.builds(
    Member, whole, st.text(), st.text(), st.text(), disk=st.text(), voter=st.booleans()
)
configurations = st.builds(Configuration, st.lists(members, max_size=3).map(tuple))


@st.composite
def append_requests(draw):
    """With entries that follow each other, as a log's do."""
    terms = sorted(draw(st.lists(whole, min_size=2, max_size=5)))
    previous = draw(st.integers(0, 2**61))
    entries = tuple(
        Entry(previous + 1 + place, term, draw(st.binary()), draw(st.none() | configurations))
        for place, term in enumerate(terms[1:-1])
    )
    numbers = [draw(whole) for _ in range(3)]
    return AppendRequest(terms[-1], draw(whole), draw(whole), previous, terms[0], entries, *numbers)


frames = st.one_of(
    st.builds(
        Hello,
        whole,
        st.text(),
        whole,
        st.text(),
        st.booleans(),
        st.lists(st.text(), max_size=3).map(tuple),
    ),
    st.builds(Adopt, st.text(), whole, whole, whole),
    st.builds(VoteRequest, whole, whole, whole, whole, whole, st.booleans(), st.booleans()),
    st.builds(VoteReply, whole, whole, whole, st.booleans(), st.booleans()),
    append_requests(),
    st.builds(AppendReply, whole, whole, whole, st.booleans(), *[whole] * 5),
    st.builds(TimeoutNow, whole, whole, whole),
    st.builds(ReadIndexRequest, *[whole] * 4),
    st.builds(ReadIndexReply, *[whole] * 5),
)


@given(frames)
def test_frame_survives_the_way(frame):
    assert codec.decode(codec.encode(frame)) == frame


def test_greetings_of_the_release_before_and_after_are_understood():
    """A field that is missing has its default, and one that nobody knows yet is passed over."""
    known = {"protocol": 1, "zone_uuid": "z", "server_id": 2, "disk": "d", "initialised": True}
    for others in ({}, {"of_tomorrow": [1, 2]}):
        data = bytes((0,)) + msgspec.msgpack.encode(known | others)
        assert codec.decode(data) == Hello(1, "z", 2, "d", True)


@given(st.binary(max_size=200))
def test_noise_is_a_frame_or_refused(data):
    with contextlib.suppress(PeerError):
        codec.decode(data)


_NESTED = b"\x00\x81\xa1x" + b"\x91" * 100_000 + b"\xc0"
_NO_TEXT = b"\x00\x81\xa9zone_uuid\xa1\xff"


def _append(*entries: Entry, term: int = 5) -> bytes:
    return codec.encode(AppendRequest(term, 1, 2, 10, 4, entries, 10, 0))


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"\xff",
        b"\x00",
        b"\x02\x80",
        _NESTED,
        _NO_TEXT,
        codec.encode(VoteRequest(2**62 + 1, 1, 2, 0, 0)),
        codec.encode(VoteRequest(1, 1, 2, 2**64 - 1, 0)),
        codec.encode(Adopt("z", 1, 2**63, 2)),
        codec.encode(TimeoutNow(-2, 1, 2)),
        codec.encode(AppendRequest(5, 1, 2, 10, 4, (), 10, 0, lease=1e9)),
        codec.encode(AppendRequest(5, 1, 2, 10, 4, (), 10, 0, lease=float("nan"))),
        _append(Entry(12, 5)),
        _append(Entry(11, 3)),
        _append(Entry(11, 6)),
        _append(Entry(11, 5), Entry(12, 4)),
    ],
)
def test_malformed_frames_are_refused(data):
    with pytest.raises(PeerError):
        codec.decode(data)
