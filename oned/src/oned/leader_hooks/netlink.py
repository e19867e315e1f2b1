"""Reads and changes this machine's IP addresses with rtnetlink.

An address with a lifetime is renewed twice a second. That takes 0.2 ms here and 3 ms of a core with
``ip``; ``pyroute2`` would cost 16 MB and most of a second at start, for three messages.

The calls block on the kernel's RTNL lock, which others may hold for a while. Run them in a thread.
"""

import contextlib
import errno
import fcntl
import os
import socket
import struct
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_interface

from oned.leader_hooks.addresses import Interface, Present

__all__ = ["hardware_address", "link_trouble", "list_addresses", "put", "remove"]

_HEADER = struct.Struct("=IHHII")  # nlmsghdr: length, type, flags, sequence, port
_ADDRESS = struct.Struct("=BBBBI")  # ifaddrmsg: family, prefix length, flags, scope, interface
_ATTRIBUTE = struct.Struct("=HH")
_CACHE_INFO = struct.Struct("=IIII")  # preferred and valid seconds, created, updated
_FLAGS = struct.Struct("=I")

_ERROR = 2
_DONE = 3
_NEW_ADDRESS = 20
_DELETE_ADDRESS = 21
_GET_ADDRESS = 22
_REQUEST = 0x1
_ACKNOWLEDGE = 0x4
_REPLACE = 0x100
_DUMP = 0x300
_CREATE = 0x400
_IFA_ADDRESS = 1
_IFA_LOCAL = 2
_IFA_CACHEINFO = 6
_IFA_FLAGS = 8
_SECONDARY = 0x1
_NO_DAD = 0x2
_PERMANENT = 0x80
_NO_PREFIX_ROUTE = 0x200
_SOL_NETLINK = 270
_STRICT_CHECK = 12
_SIOCGIFFLAGS = 0x8913
_SIOCGIFHWADDR = 0x8927
_UP = 0x1
_RUNNING = 0x40
_ETHERNET = 1
_ALL_INTERFACES = 0
_INFINITY = 0xFFFFFFFF
_RECEIVE_BYTES = 64 * 1024
_ANSWER_SECONDS = 5.0


def list_addresses(interface: str) -> list[Present] | None:
    """The addresses of an interface; None if it does not exist."""
    try:
        index = socket.if_nametoindex(interface)
    except OSError:
        return None
    return _addresses(index)


def is_assigned(ip: IPv4Address | IPv6Address) -> bool:
    """Return whether any interface of this machine has the address ``ip``."""
    return any(present.address.ip == ip for present in _addresses(_ALL_INTERFACES))


def _addresses(index: int) -> list[Present]:
    """Return the IP addresses of the interface ``index``. The index 0 selects all interfaces."""
    request = _ADDRESS.pack(socket.AF_UNSPEC, 0, 0, 0, index)
    addresses = []
    for payload in _ask(_GET_ADDRESS, _DUMP, request):
        family, prefix, flags, _, its_index = _ADDRESS.unpack_from(payload)
        if index not in (its_index, _ALL_INTERFACES) or family not in (
            socket.AF_INET,
            socket.AF_INET6,
        ):
            continue
        attributes = dict(_attributes(payload[_ADDRESS.size :]))
        packed = attributes.get(_IFA_LOCAL) or attributes[_IFA_ADDRESS]
        if _IFA_FLAGS in attributes:
            (flags,) = _FLAGS.unpack(attributes[_IFA_FLAGS])
        addresses.append(
            Present(
                ip_interface((packed, prefix)),
                permanent=bool(flags & _PERMANENT),
                secondary=family == socket.AF_INET and bool(flags & _SECONDARY),
            )
        )
    return addresses


def put(interface: str, address: Interface, seconds: int | None, *, route: bool = True) -> None:
    """Add or renew an address. It is permanent if ``seconds`` is None.

    The kernel removes it after ``seconds``, up to half a second late. ``route`` also adds the route
    to its subnet. When an IPv6 address with that route expires, the subnet's other addresses lose
    the route, too.

    An IPv6 address is deprecated from the start. It accepts connections, but the kernel does not
    choose it as the source of this machine's own, which would break when it moves.

    Raises:
        PermissionError: it needs CAP_NET_ADMIN.
        OSError: the kernel refuses.
    """
    preferred = lifetime = _INFINITY if seconds is None else seconds
    flags = 0 if route else _NO_PREFIX_ROUTE
    if address.version == 6:  # noqa: PLR2004
        flags |= _NO_DAD  # duplicate address detection would keep it unusable for a second
        preferred = 0
    attributes = _attribute(_IFA_CACHEINFO, _CACHE_INFO.pack(preferred, lifetime, 0, 0))
    attributes += _attribute(_IFA_FLAGS, _FLAGS.pack(flags))
    _change(_NEW_ADDRESS, _CREATE | _REPLACE, interface, address, attributes)


def remove(interface: str, address: Interface) -> None:
    """Remove an address. It is not an error if it has already expired.

    Raises:
        PermissionError: it needs CAP_NET_ADMIN.
        OSError: the kernel refuses.
    """
    try:
        _change(_DELETE_ADDRESS, 0, interface, address)
    except OSError as error:
        if error.errno != errno.EADDRNOTAVAIL:
            raise


def hardware_address(interface: str) -> bytes | None:
    """The Ethernet address of an interface; None if it has none, or does not exist."""
    if (answer := _query(interface, _SIOCGIFHWADDR)) is None:
        return None
    kind, hardware = struct.unpack_from("=H6s", answer, 16)
    return hardware if kind == _ETHERNET else None


def link_trouble(interface: str) -> str:
    """Return a phrase like "has no link on eth0" if an interface is missing or down, or else ""."""
    if (answer := _query(interface, _SIOCGIFFLAGS)) is None:
        return f"has no interface {interface}"
    (flags,) = struct.unpack_from("=H", answer, 16)
    if not flags & _UP:
        return f"has no link on {interface}, which is set down"
    return "" if flags & _RUNNING else f"has no link on {interface}"


def _query(interface: str, request: int) -> bytes | None:
    """Run the ioctl ``request`` on an interface, and return its ``ifreq``, or None on failure."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        try:
            return fcntl.ioctl(any_socket, request, struct.pack("40s", interface.encode()))
        except OSError:
            return None


def _change(
    kind: int,
    flags: int,
    interface: str,
    address: Interface,
    attributes: bytes = b"",
) -> None:
    """Send a request of type ``kind`` to add or delete an address. Raise ``OSError`` if refused."""
    family = socket.AF_INET if address.version == 4 else socket.AF_INET6  # noqa: PLR2004
    prefix = address.network.prefixlen
    body = _ADDRESS.pack(family, prefix, 0, 0, socket.if_nametoindex(interface))
    body += _attribute(_IFA_LOCAL, address.packed) + _attribute(_IFA_ADDRESS, address.packed)
    for _ in _ask(kind, flags | _ACKNOWLEDGE, body + attributes):
        pass


def _ask(kind: int, flags: int, body: bytes) -> Iterator[bytes]:
    """Send a request, and yield the payloads of the answer.

    Raises:
        OSError: the kernel refuses, or does not answer.
    """
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.settimeout(_ANSWER_SECONDS)
        with contextlib.suppress(OSError):  # before Linux 4.20 it sends those of all interfaces
            kernel.setsockopt(_SOL_NETLINK, _STRICT_CHECK, 1)
        kernel.send(_HEADER.pack(_HEADER.size + len(body), kind, flags | _REQUEST, 1, 0) + body)
        while True:
            answer = kernel.recv(_RECEIVE_BYTES)
            while answer:
                length, answered, _, _, _ = _HEADER.unpack_from(answer)
                payload = answer[_HEADER.size : length]
                answer = answer[_aligned(length) :]
                if answered == _ERROR:
                    number = -struct.unpack_from("=i", payload)[0]
                    if number:
                        raise OSError(number, os.strerror(number))
                    return
                if answered == _DONE:
                    return
                yield payload


def _attribute(kind: int, value: bytes) -> bytes:
    """Encode one netlink attribute, with its header and padding."""
    length = _ATTRIBUTE.size + len(value)
    return _ATTRIBUTE.pack(length, kind) + value.ljust(_aligned(len(value)), b"\0")


def _attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the type and value of each netlink attribute in ``data``."""
    while len(data) >= _ATTRIBUTE.size:
        length, kind = _ATTRIBUTE.unpack_from(data)
        yield kind, data[_ATTRIBUTE.size : length]
        data = data[_aligned(length) :]


def _aligned(length: int) -> int:
    """Round a length up to a multiple of 4."""
    return (length + 3) & ~3
