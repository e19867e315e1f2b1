"""Parses conntrack entries from netlink messages.

pyroute2's parser is six times slower, and the table keeps closed connections for two minutes: at 40
calls a second, it needs two seconds for one dump. The constants are from
``linux/netfilter/nfnetlink_conntrack.h``.
"""

import socket
import struct
from typing import Any

from onezone_operator.cleaner.decisions import Address, Flow, State

ANSWERED = 1 << 1
"""IPS_SEEN_REPLY: there were packets in both directions."""

SYN_SENT, _ESTABLISHED, _RESET = 1, 3, 8
"""States of TCP in the table."""

_ORIGINAL = 1
_REPLY = 2
_STATUS = 3
_PROTOCOL_INFO = 4
_TCP = _TCP_STATE = 1
_IPS = 1
_PORTS = 2
_SOURCE_IP = {socket.AF_INET: 1, socket.AF_INET6: 3}
_SOURCE_PORT = 2
"""The destination's attribute follows the source's."""

_MESSAGE = struct.Struct("=IHH12x")
"""Length, type and flags; the rest of netlink's header, and netfilter's."""

_ATTRIBUTE = struct.Struct("=HH")
_TYPE_BITS = 0x3FFF


class Entry(dict[str, Any]):
    """A lazily parsed conntrack entry, used in place of pyroute2's message class.

    pyroute2's socket only needs the key ``header``.
    """

    def __init__(self, data: bytes, offset: int) -> None:
        length, kind, flags = _MESSAGE.unpack_from(data, offset)
        self["header"] = {"type": kind, "flags": flags}
        self._body = data[offset + _MESSAGE.size : offset + length]

    def decode(self) -> None:
        """Do nothing, because parsing is deferred to ``flow``.

        pyroute2's socket calls this method on every message, even on a request that is quoted in an
        error.
        """

    def flow(self, family: socket.AddressFamily) -> Flow | None:
        """Parse the entry. Return None if it is not TCP, or if the connection was reset."""
        attributes = _attributes(self._body)
        tcp = _attributes(attributes.get(_PROTOCOL_INFO, b"")).get(_TCP)
        if tcp is None or (stage := _attributes(tcp)[_TCP_STATE][0]) == _RESET:
            return None
        if not int.from_bytes(attributes[_STATUS]) & ANSWERED:
            state = State.ATTEMPT
        else:
            state = State.OPEN if stage in (SYN_SENT, _ESTABLISHED) else State.CLOSED
        client, service = _ends(attributes[_ORIGINAL], family)
        server, _ = _ends(attributes[_REPLY], family)
        return Flow(client, service, server, state)


def _ends(data: bytes, family: socket.AddressFamily) -> list[Address]:
    """Parse a conntrack tuple, and return its source and destination addresses."""
    attributes = _attributes(data)
    ips = _attributes(attributes[_IPS])
    ports = _attributes(attributes[_PORTS])
    return [
        Address(
            socket.inet_ntop(family, ips[_SOURCE_IP[family] + end]),
            int.from_bytes(ports[_SOURCE_PORT + end]),
        )
        for end in (0, 1)
    ]


def _attributes(data: bytes) -> dict[int, bytes]:
    """Parse netlink attributes, and return their raw values by type.

    Each consists of length, type and value, padded to four bytes.
    """
    attributes = {}
    offset = 0
    while offset < len(data):
        length, kind = _ATTRIBUTE.unpack_from(data, offset)
        attributes[kind & _TYPE_BITS] = data[offset + _ATTRIBUTE.size : offset + length]
        offset += (length + 3) & ~3
    return attributes
