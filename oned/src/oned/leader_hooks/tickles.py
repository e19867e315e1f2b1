"""Builds and sends tickles, which make a former leader's clients notice that it is gone.

A client that waits for an answer sends nothing, so it never learns that the floating IP has moved.
A *tickle* is an empty TCP acknowledgement with wrong sequence numbers, as in Samba's CTDB. The
client answers with the right ones. This machine's kernel does not know that connection, and resets
it. If the answer reaches a machine that does know the connection, nothing happens.
"""

import socket
import struct
from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_address
from itertools import product

from oned.leader_hooks import netlink
from oned.net.accepted import PORTS, Ends, split_ends

__all__ = ["build_segments", "held", "send"]

_HEADER = struct.Struct("!IIBBHHH")
"""After the ports: both sequence numbers, length, flags, window, checksum and urgent pointer."""

_WORDS = 5
_ACK = 0x10
_WINDOW = 1024
_NUMBERS = tuple(product((0, 2**31), repeat=2))
"""In one of these pairs both numbers are in the past. A stateful firewall may drop the others."""

_SEND_SECONDS = 0.05
"""How long to wait for room in the queue of packets to one client."""


def build_segments(ends: Ends) -> list[bytes]:
    """Return the TCP segments that tickle a connection's client."""
    segments = []
    for numbers in _NUMBERS:
        fields = (*numbers, _WORDS << 4, _ACK, _WINDOW)
        # The checksum covers addresses, protocol and length too. It is a sum of 16-bit words with
        # an end-around carry, which is the remainder of a division by 0xFFFF.
        covered = int.from_bytes(ends + _HEADER.pack(*fields, 0, 0))
        checksum = -(covered + socket.IPPROTO_TCP + 4 * _WORDS) % 0xFFFF
        segments.append(ends[-PORTS.size :] + _HEADER.pack(*fields, checksum, 0))
    return segments


def held(addresses: Iterable[bytes]) -> set[bytes]:
    """Return those of the packed IP addresses that this machine has, and can send from.

    An IPv6 address is not usable during duplicate address detection. This call may block.
    """
    usable = set()
    for address in addresses:
        with suppress(OSError), socket.socket(_family(address), socket.SOCK_DGRAM) as probe:
            probe.bind((_text(address), 0))
            if netlink.is_assigned(ip_address(address)):  # ip_nonlocal_bind permits any address
                usable.add(address)
    return usable


def send(connections: Iterable[Ends]) -> None:
    """Tickle the clients of these connections, skipping those that cannot be reached.

    This call may block.

    Raises:
        OSError: no raw socket can be opened, which needs ``CAP_NET_RAW``.
    """
    by_addresses = defaultdict(list)
    for ends in connections:
        by_addresses[split_ends(ends)].append(ends)
    # Each client gets a socket, because the packets for a dead one fill its buffer.
    for (server, client), shared in by_addresses.items():
        raw = socket.socket(_family(server), socket.SOCK_RAW, socket.IPPROTO_TCP)
        with raw, suppress(OSError):
            raw.settimeout(_SEND_SECONDS)
            raw.bind((_text(server), 0))
            raw.connect((_text(client), 0))
            for ends in shared:
                for segment in build_segments(ends):
                    raw.send(segment)


def _family(address: bytes) -> socket.AddressFamily:
    return socket.AF_INET if ip_address(address).version == 4 else socket.AF_INET6  # noqa: PLR2004


def _text(address: bytes) -> str:
    return str(ip_address(address))
