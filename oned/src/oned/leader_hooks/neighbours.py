"""Announces an address to the local network, and probes for other holders.

A gratuitous ARP (RFC 5227, section 3) or an unsolicited neighbour advertisement (RFC 4861, section
7.2.6) makes neighbours and switches replace their entries for the old leader's machine. A probe
(RFC 5227, section 2.1.1; RFC 4862, section 5.4) is answered by any holder of the address, and
changes no cache. The frames are built here, because starting ``arping`` costs more than the
announcement.

The kernel takes 20 to 50 ms to close a packet socket, so open, send and close in a thread.
"""

from __future__ import annotations

import contextlib
import socket
import struct
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address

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
_ARP = struct.Struct("!14xHHBBH6s4s6s4s")
_FRAMES_MAX = 1000
"""The most frames to read for one probe, so that a flood cannot block the server."""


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
        to = IPv6Address(int(_SOLICITED_NODE) | int(address) & 0xFFFFFF)
        body = bytes(4) + address.packed
        return _icmpv6(hardware, IPv6Address(0), to, _SOLICITATION, body)
    return _arp(hardware, _REQUEST, IPv4Address(0), bytes(6), address)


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
        """The Ethernet addresses of other machines that have the address."""
        find = _arp_sender if self._address.version == 4 else _advertiser  # noqa: PLR2004
        found = {find(message, self._address) for message in self._messages()} - {None}
        if found:
            # A machine with two cards in one network answers itself.
            found -= {hardware_address(name) for _, name in socket.if_nameindex()}
        return sorted(each.hex(":") for each in found if each is not None)

    def _messages(self) -> Iterator[bytes]:
        with contextlib.suppress(BlockingIOError):
            for _ in range(_FRAMES_MAX):
                yield self._socket.recv(2048)


def _arp_sender(frame: bytes, address: IPv4Address | IPv6Address) -> bytes | None:
    if len(frame) < _ARP.size:
        return None
    _, _, _, _, _, hardware, sender, _, _ = _ARP.unpack_from(frame)
    return hardware if sender == address.packed else None


def _advertiser(message: bytes, address: IPv4Address | IPv6Address) -> bytes | None:
    """Return the target link-layer address, which an answer to a probe always includes."""
    target, option, hardware = message[8:24], message[24:26], message[26:32]
    return hardware if target == address.packed and option == b"\x02\x01" else None


def _arp(
    hardware: bytes, operation: int, sender: IPv4Address, to: bytes, target: IPv4Address
) -> bytes:
    body = struct.pack("!HHBBH", 1, 0x0800, 6, 4, operation)
    body += hardware + sender.packed + to + target.packed
    return _BROADCAST + hardware + struct.pack("!H", _ETHERTYPE_ARP) + body


def _icmpv6(hardware: bytes, sender: IPv6Address, to: IPv6Address, kind: int, body: bytes) -> bytes:
    length = 4 + len(body)
    pseudo = sender.packed + to.packed + struct.pack("!II", length, _ICMPV6)
    checksum = _checksum(pseudo + struct.pack("!BBH", kind, 0, 0) + body)
    message = struct.pack("!BBH", kind, 0, checksum) + body
    # The hop limit of 255 proves to the receiver that no router forwarded it.
    header = struct.pack("!IHBB", 6 << 28, length, _ICMPV6, 255) + sender.packed + to.packed
    group = b"\x33\x33" + to.packed[-4:]
    return group + hardware + struct.pack("!H", _ETHERTYPE_IPV6) + header + message


def _checksum(data: bytes) -> int:
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF
