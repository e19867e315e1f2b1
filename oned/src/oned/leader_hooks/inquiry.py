"""Uses ARP or IPv6 neighbour discovery to see who has a floating IP, and who else asks for it.

A ``Round`` is the result of one poll. The interface needs no address, and the requests change no
neighbour's cache entry for the floating IP. All calls may block in the kernel, so run them in a
thread.
"""

import array
import contextlib
import socket
import struct
from collections.abc import Iterator, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address

from oned.fitness.floating_ip import Round
from oned.leader_hooks import neighbours, netlink
from oned.leader_hooks.addresses import Floating, Present

INTERFACES_MAX = 64
"""A machine is recognized by its oldest interfaces. Later ones mostly belong to guests."""

FRAMES_MAX = 256
"""The most frames to read in one round, so that a flood cannot occupy the server."""

_FRAME_BYTES = 128
_SO_ATTACH_FILTER = 26
_LOAD_WORD = 0x20
_JUMP_IF_EQUAL = 0x15
_RETURN = 0x06


class Inquiry:
    """The sockets with which this server asks for one floating IP."""

    def __init__(self, floating: Floating) -> None:
        self._floating = floating
        self._sockets = contextlib.ExitStack()
        self._wire: socket.socket | None = None

    def observe(self, *, leads: bool, has_peers: bool) -> Round:
        """Return the interface's state, and who has answered or asked since the last call.

        It also sends the next request. It closes the sockets instead if they cannot be used, or if
        this server has the address and no peers.

        Raises:
            OSError: this machine's addresses cannot be read.
        """
        interface = self._floating.interface
        address = self._floating.address
        present = netlink.list_addresses(interface) or []
        own_ips = {assigned.address.ip for assigned in present}
        holds = address.ip in own_ips
        hardware = netlink.hardware_address(interface)
        local = Round(
            mac=hardware.hex(":") if hardware else "",
            other_macs=_other_macs(hardware),
            holds=holds,
            holds_elsewhere=leads and not holds and netlink.is_assigned(address.ip),
            is_in_subnet=any(ip in address.network for ip in own_ips - {address.ip}),
        )
        if hardware and (has_peers or not holds) and not netlink.link_trouble(interface):
            # This fails without CAP_NET_RAW, and once after the interface was down or replaced.
            with contextlib.suppress(OSError):
                return self._ask(local, hardware, present)
        self.close()
        return local

    def close(self) -> None:
        self._wire = None
        self._sockets.close()

    def _ask(self, local: Round, hardware: bytes, present: Sequence[Present]) -> Round:
        """Read the frames received since the last poll, and send the next request for the IP.

        Returns a copy of ``local`` with the MAC addresses that have answered and asked.
        ``hardware`` and ``present`` are the interface's own MAC and IP addresses.
        """
        ip = self._floating.address.ip
        wire = self._wire = self._wire or self._open()
        answers: set[str] = set()
        askers: set[str] = set()
        for frame in self._frames(wire):
            if message := neighbours.parse(frame, ip):
                (answers if message.is_answer else askers).add(message.sender.hex(":"))
        # A frame that is dropped on its way out is as unanswered as one that is lost later.
        with contextlib.suppress(OSError):
            wire.send(neighbours.request(hardware, ip, [own.address.ip for own in present]))
        return replace(local, has_asked=True, answers=frozenset(answers), askers=frozenset(askers))

    def _open(self) -> socket.socket:
        """Return a new non-blocking packet socket that receives frames about the floating IP.

        For IPv6, this also joins the address's solicited-node multicast group.
        """
        interface = self._floating.interface
        ip = self._floating.address.ip
        wire = self._sockets.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_RAW))
        wire.setblocking(False)
        _attach_filter(wire, ip)
        wire.bind((interface, neighbours.ETHERTYPES[ip.version]))
        if isinstance(ip, IPv6Address):
            # Cards and switches pass the peers' questions only to members of this group.
            member = self._sockets.enter_context(socket.socket(socket.AF_INET6, socket.SOCK_DGRAM))
            index = struct.pack("=I", socket.if_nametoindex(interface))
            group = neighbours.solicited_node(ip).packed + index
            member.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group)
        return wire

    def _frames(self, wire: socket.socket) -> Iterator[bytes]:
        """Yield up to ``FRAMES_MAX`` waiting frames, except those of other VLANs and for other
        machines.

        Raises:
            OSError: the socket's interface was down, or has been renamed or deleted.
        """
        if wire.getsockname()[0] != self._floating.interface:
            raise OSError("the interface has been replaced")
        with contextlib.suppress(BlockingIOError):
            for _ in range(FRAMES_MAX):
                frame, (interface, _, kind, *_) = wire.recvfrom(_FRAME_BYTES)
                if interface == self._floating.interface and kind != socket.PACKET_OTHERHOST:
                    yield frame


def _other_macs(hardware: bytes | None) -> tuple[str, ...]:
    """Return the sorted MAC addresses of this machine's oldest interfaces, but not ``hardware``."""
    oldest = sorted(socket.if_nameindex())[:INTERFACES_MAX]
    macs = {netlink.hardware_address(name) for _, name in oldest} - {hardware}
    return tuple(sorted(mac.hex(":") for mac in macs if mac))


def _attach_filter(wire: socket.socket, ip: IPv4Address | IPv6Address) -> None:
    """Make the kernel drop the frames that are not about ``ip``, with a classic BPF program.

    Only the last four bytes of the address are compared, so some other frames may pass.
    """
    last_word = int(ip) & 0xFFFFFFFF
    program = []
    for offset in neighbours.ADDRESS_OFFSETS[ip.version]:
        program += [
            (_LOAD_WORD, 0, 0, offset + len(ip.packed) - 4),
            (_JUMP_IF_EQUAL, 0, 1, last_word),
            (_RETURN, 0, 0, _FRAME_BYTES),
        ]
    program.append((_RETURN, 0, 0, 0))
    code = array.array("B", b"".join(struct.pack("HBBI", *step) for step in program))
    pointer, _ = code.buffer_info()
    wire.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(program), pointer))
