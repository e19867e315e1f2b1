"""A tickle is a valid, empty acknowledgement, and does a live connection no harm."""

import os
import socket
import struct

import pytest

from oned.leader_hooks import tickles
from oned.net.accepted import pack_ends, split_ends


@pytest.mark.parametrize(
    "addresses", [("192.0.2.10", "192.0.2.99"), ("2001:db8::a", "2001:db8::b")]
)
def test_segments_have_only_the_ack_flag_and_a_valid_checksum(addresses):
    ends = pack_ends((addresses[0], 2633), (addresses[1], 54321))
    segments = tickles.build_segments(ends)
    assert len(set(segments)) == 4
    for segment in segments:
        assert struct.unpack("!HH8xBB6x", segment) == (2633, 54321, 0x50, 0x10)
        covered = b"".join(split_ends(ends)) + struct.pack("!HH", 6, len(segment)) + segment
        total = sum(word for (word,) in struct.iter_unpack("!H", covered))
        while total >> 16:
            total = (total & 0xFFFF) + (total >> 16)
        assert total == 0xFFFF


def test_only_this_machines_addresses_are_held():
    own, other = map(socket.inet_aton, ("127.0.0.1", "192.0.2.10"))
    assert tickles.held([own, other]) == {own}


@pytest.mark.skipif(os.geteuid() != 0, reason="a raw socket needs root")
def test_a_live_connection_survives_its_tickles():
    with (
        socket.create_server(("127.0.0.1", 0)) as listening,
        socket.create_connection(listening.getsockname(), timeout=5) as client,
        listening.accept()[0] as server,
    ):
        client.sendall(b"question")
        tickles.send([pack_ends(server.getsockname(), client.getsockname())] * 10)
        server.sendall(server.recv(100).upper())
        assert client.recv(100) == b"QUESTION"
