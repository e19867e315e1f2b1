"""Announces an address to the local network, and probes for other holders.

A gratuitous ARP (RFC 5227, section 3) or an unsolicited neighbour advertisement (RFC 4861, section
7.2.6) makes neighbours and switches replace their entries for the old leader's machine. A probe
(RFC 5227, section 2.1.1; RFC 4862, section 5.4) is answered by any holder of the address. With
IPv6, that answer is an announcement too. The frames are built here, because starting ``arping``
costs more than the announcement.

The kernel takes 20 to 50 ms to close a packet socket, so open, send and close in a thread.
"""

import contextlib
import socket
import struct
from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address, IPv6Address
from typing import NamedTuple

from oned.leader_hooks.netlink import hardware_address

__all__ = ["Question", "announcements", "probe", "send"]

_ETHERTYPE_ARP = 0x0806
_ETHERTYPE_IPV6 = 0x86DD
_BROADCAST = b"\xff" * 6
_ALL_NODES = IPv6Address("ff02::1")
_SOLICITED_NODE = IPv6Address("ff02::1:ff00:0")
_REQUEST = 1
_REPLY = 2
_ICMPV6 = 58
_ICMPV6_FILTER = 1
_SOLICITATION = 135
_ADVERTISEMENT = 136
_OVERRIDE = 1 << 29
_SOLICITED = 1 << 30
_DISCOVERY = struct.Struct("!6x6s8xB33xB3xI16s")  # sender, next header, type, flags, target
_ARP = struct.Struct("!14xHHBBH6s4s6s4s")
_FRAMES_MAX = 1000
"""The most frames to read for one probe, so that a flood cannot block the server."""

ETHERTYPES = {4: _ETHERTYPE_ARP, 6: _ETHERTYPE_IPV6}
ADDRESS_OFFSETS = {4: (28, 38), 6: (62,)}
"""Where the frame of a question or an answer names the address, by IP version."""


class Message(NamedTuple):
    """A question or an answer, with the MAC address that sent it."""

    sender: bytes
    is_answer: bool


def announcements(hardware: bytes, address: IPv4Address | IPv6Address) -> list[bytes]:
    """The Ethernet frames that announce ``address`` at ``hardware`` to the whole network.

    IPv4 gets both a request and a reply, because some neighbours accept only one of the two.
    """
    if isinstance(address, IPv6Address):
        option = struct.pack("!BB", 2, 1) + hardware
        body = struct.pack("!I", _OVERRIDE) + address.packed + option
        return [_icmpv6(hardware, address, _ALL_NODES, _ADVERTISEMENT, body)]
    return [
        _arp(hardware, _REQUEST, address, bytes(6), address),
        _arp(hardware, _REPLY, address, _BROADCAST, address),
    ]


def probe(hardware: bytes, address: IPv4Address | IPv6Address) -> bytes:
    """Return the Ethernet frame that asks who has ``address``, from the unspecified address."""
    if isinstance(address, IPv6Address):
        to = solicited_node(address)
        body = bytes(4) + address.packed
        return _icmpv6(hardware, IPv6Address(0), to, _SOLICITATION, body)
    return _arp(hardware, _REQUEST, IPv4Address(0), bytes(6), address)


def request(
    hardware: bytes,
    address: IPv4Address | IPv6Address,
    own_addresses: Iterable[IPv4Address | IPv6Address],
) -> bytes:
    """Return a frame that asks who has ``address``, and that is safe to send at any time.

    For IPv4, this is a probe. An IPv6 probe would fail the duplicate address detection of a leader
    whose script has just added the address. So for IPv6 the frame is sent from a link-local
    address: one of ``own_addresses``, or else the one derived from the MAC ``hardware`` (RFC 4291,
    appendix A).
    """
    if isinstance(address, IPv4Address):
        return probe(hardware, address)
    identifier = bytes([hardware[0] ^ 2]) + hardware[1:3] + b"\xff\xfe" + hardware[3:]
    link_local = (
        own
        for own in own_addresses
        if isinstance(own, IPv6Address) and own.is_link_local and own != address
    )
    sender = next(link_local, IPv6Address(b"\xfe\x80" + bytes(6) + identifier))
    body = bytes(4) + address.packed + struct.pack("!BB", 1, 1) + hardware
    return _icmpv6(hardware, sender, solicited_node(address), _SOLICITATION, body)


def solicited_node(address: IPv6Address) -> IPv6Address:
    """Return the multicast group in which neighbours ask for ``address``."""
    return IPv6Address(int(_SOLICITED_NODE) | int(address) & 0xFFFFFF)


def parse(frame: bytes, address: IPv4Address | IPv6Address) -> Message | None:
    """Parse a frame that asks for ``address`` or answers such a request.

    Returns None for any other frame, including an announcement.
    """
    if isinstance(address, IPv4Address) and len(frame) >= _ARP.size:
        *_, operation, hardware, sender, _, target = _ARP.unpack_from(frame)
        subject = {_REQUEST: target, _REPLY: sender}.get(operation)
        if subject == address.packed and sender != target:
            return Message(hardware, operation == _REPLY)
    if isinstance(address, IPv6Address) and len(frame) >= _DISCOVERY.size:
        hardware, protocol, kind, flags, target = _DISCOVERY.unpack_from(frame)
        is_answer = kind == _ADVERTISEMENT and bool(flags & _SOLICITED)
        if (protocol, target) == (_ICMPV6, address.packed) and (is_answer or kind == _SOLICITATION):
            return Message(hardware, is_answer)
    return None


def send(interface: str, frames: list[bytes]) -> None:
    """Send raw Ethernet frames.

    Raises:
        PermissionError: raw sockets need CAP_NET_RAW.
        OSError: the interface is gone or down.
    """
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as wire:
        wire.bind((interface, 0))
        for frame in frames:
            wire.send(frame)


class Question:
    """Sends a probe for an address, and collects answers until it is closed.

    Raises:
        PermissionError: raw sockets need CAP_NET_RAW.
        OSError: the interface is gone.
    """

    def __init__(self, interface: str, hardware: bytes, address: IPv4Address | IPv6Address) -> None:
        """Open a raw socket for the answers, and send a probe for ``address`` from the MAC
        ``hardware``.
        """
        self._address = address
        arp = address.version == 4  # noqa: PLR2004
        family, protocol = (socket.AF_PACKET, 0) if arp else (socket.AF_INET6, _ICMPV6)
        self._socket = socket.socket(family, socket.SOCK_RAW, protocol)
        try:
            self._socket.setblocking(False)
            if arp:
                self._socket.bind((interface, _ETHERTYPE_ARP))
            else:
                device = interface.encode()
                self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, device)
                blocked = ((1 << 256) - 1) ^ (1 << _ADVERTISEMENT)
                self._socket.setsockopt(_ICMPV6, _ICMPV6_FILTER, blocked.to_bytes(32, "little"))
            send(interface, [probe(hardware, address)])
        except OSError:
            self.close()
            raise

    def close(self) -> None:
        self._socket.close()

    def others(self) -> list[str]:
        """Read the answers so far, and return the MACs of other machines that have the address."""
        find = _arp_sender if self._address.version == 4 else _advertiser  # noqa: PLR2004
        macs = {find(message, self._address) for message in self._messages()} - {None}
        if macs:
            # A machine with two cards in one network answers itself.
            macs -= {hardware_address(name) for _, name in socket.if_nameindex()}
        return sorted(mac.hex(":") for mac in macs if mac is not None)

    def _messages(self) -> Iterator[bytes]:
        """Yield up to ``_FRAMES_MAX`` received packets, without blocking."""
        with contextlib.suppress(BlockingIOError):
            for _ in range(_FRAMES_MAX):
                yield self._socket.recv(2048)


def _arp_sender(frame: bytes, address: IPv4Address | IPv6Address) -> bytes | None:
    """Return the sender's MAC of an ARP frame that comes from ``address``, and otherwise None."""
    if len(frame) < _ARP.size:
        return None
    _, _, _, _, _, hardware, sender, _, _ = _ARP.unpack_from(frame)
    return hardware if sender == address.packed else None


def _advertiser(message: bytes, address: IPv4Address | IPv6Address) -> bytes | None:
    """Return the MAC in a neighbour advertisement for ``address``, and otherwise None.

    An answer to a probe always has this target link-layer address option.
    """
    target = message[8:24]
    option = message[24:26]
    hardware = message[26:32]
    return hardware if target == address.packed and option == b"\x02\x01" else None


def _arp(
    hardware: bytes, operation: int, sender: IPv4Address, to: bytes, target: IPv4Address
) -> bytes:
    """Build a broadcast ARP frame. ``hardware`` and ``to`` are the sender's and target's MACs."""
    body = struct.pack("!HHBBH", 1, 0x0800, 6, 4, operation)
    body += hardware + sender.packed + to + target.packed
    return _BROADCAST + hardware + struct.pack("!H", _ETHERTYPE_ARP) + body


def _icmpv6(hardware: bytes, sender: IPv6Address, to: IPv6Address, kind: int, body: bytes) -> bytes:
    """Build the Ethernet frame of an ICMPv6 message of type ``kind`` for the multicast group
    ``to``.
    """
    length = 4 + len(body)
    pseudo = sender.packed + to.packed + struct.pack("!II", length, _ICMPV6)
    checksum = _checksum(pseudo + struct.pack("!BBH", kind, 0, 0) + body)
    message = struct.pack("!BBH", kind, 0, checksum) + body
    # The hop limit of 255 proves to the receiver that no router forwarded it.
    header = struct.pack("!IHBB", 6 << 28, length, _ICMPV6, 255) + sender.packed + to.packed
    group = b"\x33\x33" + to.packed[-4:]
    return group + hardware + struct.pack("!H", _ETHERTYPE_IPV6) + header + message


def _checksum(data: bytes) -> int:
    """Return the Internet checksum (RFC 1071) of data of an even length."""
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF
