"""Hears from the kernel of new connections to the servers' ports.

To list the conntrack table, the kernel walks all its buckets, which takes about 10 ms even if they
are empty. These events tell the cleaner when that is worth it. They decide nothing else.
"""

import array
import contextlib
import errno
import socket
import struct
from collections.abc import Collection
from pathlib import Path
from typing import Self

from onezone_operator.cleaner.decisions import Flow
from onezone_operator.cleaner.entries import Entry

TRUSTED_SECONDS = 60.0
"""The table is read this often in any case. It keeps a closed connection for twice as long."""

EVENTS_MAX = 1024
"""The most events that are read at once. A socket's default buffer holds fewer."""

_SWITCH = Path("/proc/sys/net/netfilter/nf_conntrack_events")
_NETLINK_NETFILTER = 12
_GROUP_NEW = 1
_SO_ATTACH_FILTER = 26
_EVENT_BYTES = 8192

# Classic BPF, from linux/filter.h.
_INSTRUCTION = struct.Struct("=HBBI")
_LOAD, _LOAD_X, _LOAD_WORD, _LOAD_BYTE, _LOAD_HALF_AT_X = 0x00, 0x01, 0x20, 0x30, 0x48
_COPY_TO_X, _IF_EQUAL, _RETURN = 0x07, 0x15, 0x06
_FIND, _FIND_NESTED = 0xFFFFF00C, 0xFFFFF010
"""Loading from these addresses finds the netlink attribute of type X at offset A, or gives 0."""

_FAMILY_OFFSET, _ATTRIBUTES_OFFSET, _VALUE_OFFSET = 16, 20, 4
_SERVER_PORT = ((_FIND, 2), (_FIND_NESTED, 2), (_FIND_NESTED, 2))
"""The path to a server's port: CTA_TUPLE_REPLY, CTA_TUPLE_PROTO, CTA_PROTO_SRC_PORT."""


class Arrivals:
    """Context manager that collects the new connections of one address family and some ports.

    Raises:
        OSError: this process may not listen to the table.
    """

    def __init__(self, family: socket.AddressFamily, ports: Collection[int]) -> None:
        self._family = family
        self._ports = ports
        self._trusted_until: float | None = None

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as stack:
            kind = socket.SOCK_RAW | socket.SOCK_NONBLOCK
            self._socket = socket.socket(socket.AF_NETLINK, kind, _NETLINK_NETFILTER)
            stack.enter_context(self._socket)
            program = array.array("B", _build_filter(self._family, self._ports))
            address, size = program.buffer_info()
            pointer = struct.pack("HP", size // _INSTRUCTION.size, address)
            self._socket.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, pointer)
            self._socket.bind((0, _GROUP_NEW))
            stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._socket.close()

    def take(self, now: float) -> list[Flow] | None:
        """Return the connections that began since the last call, or None if they are unknown.

        They are unknown at the first call, if events were lost or are turned off, and once in
        ``TRUSTED_SECONDS``. ``now`` is in monotonic seconds.
        """
        flows = self._read()
        if self._trusted_until is None or now >= self._trusted_until or not _has_events():
            self._trusted_until = now + TRUSTED_SECONDS
            return None
        return flows

    def _read(self) -> list[Flow] | None:
        """Empty the socket, and return its connections, or None if some may be missing."""
        flows: list[Flow | None] = []
        for _ in range(EVENTS_MAX):
            try:
                flows.append(Entry(self._socket.recv(_EVENT_BYTES), 0).flow(self._family))
            except BlockingIOError:
                return None if None in flows else list(filter(None, flows))
            except OSError as error:
                if error.errno != errno.ENOBUFS:
                    raise
                flows.append(None)
        return None


def _has_events() -> bool:
    """Return False if the kernel was built without conntrack events, or they are turned off."""
    try:
        return _SWITCH.read_bytes().strip() != b"0"
    except OSError:
        return False


def _build_filter(family: socket.AddressFamily, ports: Collection[int]) -> bytes:
    """Return a socket filter that passes only the events of this family and these server ports.

    A busy node opens thousands of other connections a second.
    """
    drop = (_RETURN, 0, 0, 0)
    code = [(_LOAD_BYTE, 0, 0, _FAMILY_OFFSET), (_IF_EQUAL, 1, 0, int(family)), drop]
    code += [(_LOAD, 0, 0, _ATTRIBUTES_OFFSET)]
    for find, kind in _SERVER_PORT:
        code += [(_LOAD_X, 0, 0, kind), (_LOAD_WORD, 0, 0, find), (_IF_EQUAL, 0, 1, 0), drop]
    code += [(_COPY_TO_X, 0, 0, 0), (_LOAD_HALF_AT_X, 0, 0, _VALUE_OFFSET)]
    for port in ports:
        code += [(_IF_EQUAL, 0, 1, port), (_RETURN, 0, 0, _EVENT_BYTES)]
    return b"".join(_INSTRUCTION.pack(*instruction) for instruction in [*code, drop])
