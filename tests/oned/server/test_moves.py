"""What ``oned move`` makes of its arguments."""

import pytest

from oned.base.errors import ConfigError
from oned.raft.types import Configuration, Member
from oned.server.moves.plan import applied, plan

ZONE = Configuration(
    (Member(0, "a", "http://a:1/RPC2", "a:2"), Member(1, "b", "http://b:1/RPC2", "inner:2"))
)


@pytest.mark.parametrize(
    ("name", "address", "peers", "expected"),
    [
        ("a", "192.0.2.1", {}, ("http://192.0.2.1:1/RPC2", "192.0.2.1:2")),
        ("a", "2001:db8::1", {}, ("http://[2001:db8::1]:1/RPC2", "[2001:db8::1]:2")),
        ("a", "https://new:3/RPC2", {}, ("https://new:3/RPC2", "new:2")),
        ("b", "new", {}, ("http://new:1/RPC2", "inner:2")),
        ("b", "new", {"b": "other:4"}, ("http://new:1/RPC2", "other:4")),
    ],
)
def test_new_endpoints(name, address, peers, expected):
    moves = plan(ZONE, (), {name: address}, peers)
    member = applied(ZONE, moves).named(name)
    assert (member.endpoint, member.peer_endpoint) == expected
    assert plan(ZONE, moves, {name: address}, peers) == moves


@pytest.mark.parametrize(
    "address",
    ["b", "x:1", "x y", "192.0.2.300", "192.0.2.1/24", "::", "ftp://x", "http://", "x..y"],
)
def test_bad_or_taken_address_is_refused(address):
    with pytest.raises(ConfigError, match=r"must be a host name|cannot both be"):
        plan(ZONE, (), {"a": address}, {})


def test_move_can_be_taken_back_whether_or_not_the_zone_has_stored_it():
    there = plan(ZONE, (), {"a": "typo"}, {})
    back = plan(ZONE, there, {"a": "a"}, {})
    assert applied(ZONE, back) == applied(applied(ZONE, there), back) == ZONE


def test_forgotten_move_does_not_undo_a_later_one():
    later = applied(ZONE, plan(ZONE, (), {"a": "later"}, {}))
    assert applied(later, plan(ZONE, (), {"a": "earlier"}, {})) == later
