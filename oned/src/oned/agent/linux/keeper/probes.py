"""Asks by ARP who is on a gateway's networks, and reads the state of its interfaces.

The questions are probes as in RFC 5227: they have no sender address, and so change no cache.
"""

from __future__ import annotations

import fcntl
import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress

from oned.agent.formats import gateway_layout as layout
from oned.agent.gateways.guard import Question
from oned.agent.protocol.gateways import Gateway

_ARP = 0x0806
_FRAME = struct.Struct("!6s6sH6sH6s4s6s4s")
_FOR_IPV4 = bytes.fromhex("000108000604")
_REQUEST, _REPLY = 1, 2
_BROADCAST = b"\xff" * 6
_FRAMES_MAX = 64
"""The most frames that are read at a time, so that a flood does not stop the keeper."""
_SIOCGIFFLAGS, _SIOCGIFADDR = 0x8913, 0x8915
_IFF_RUNNING = 0x40


class Prober:
    """A socket on one side's control link. Create it in the gateway's namespace."""

    def __init__(self, side: str) -> None:
        self.side = side
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        try:
            self._socket.bind((layout.control_link(side), _ARP))
        except OSError:
            self._socket.close()
            raise
        self._socket.setblocking(False)
        self._own = self._peer = self._next_hop = b""
        self._targets: dict[bytes, Question] = {}

    def aim(self, gateway: Gateway) -> None:
        """Take the addresses to ask for from a gateway's settings."""
        side, peer = layout.sides(gateway)[self.side], gateway["peer"]
        self._own = _packed(layout.control_mac(gateway, gateway["host"], self.side))
        targets = dict.fromkeys(layout.addresses(side, 4), Question.OWN_ADDRESSES)
        targets.update((it, Question.NEXT_HOP) for it in side["next_hops"] if ":" not in it)
        if peer is not None:
            self._peer = _packed(layout.control_mac(gateway, peer, self.side))
            targets[layout.control_addresses(gateway)[1]] = Question.PEER
        self._targets = {socket.inet_aton(address): it for address, it in targets.items()}

    def ask(self, questions: Sequence[Question]) -> None:
        """Send a probe for each address that belongs to one of these questions."""
        for address, question in self._targets.items():
            if question in questions:
                to = self._peer if question is Question.PEER else _BROADCAST
                arp = _FOR_IPV4, _REQUEST, self._own, bytes(4), bytes(6), address
                with suppress(OSError):  # The link is down, which is an answer too.
                    self._socket.send(_FRAME.pack(to, self._own, _ARP, *arp))

    def answers(self) -> Iterator[Question]:
        """Yield the question of each answer that has arrived."""
        for _ in range(_FRAMES_MAX):
            try:
                frame = self._socket.recv(_FRAME.size)
            except OSError:
                return
            _, sender, _, _, operation, _, address, _, _ = _FRAME.unpack(frame.ljust(_FRAME.size))
            question = self._targets.get(address) if operation == _REPLY else None
            if question is Question.NEXT_HOP:
                self._next_hop = sender
            is_proxy = question is Question.OWN_ADDRESSES and sender == self._next_hop
            is_stranger = question is Question.PEER and sender != self._peer
            if question and not is_proxy and not is_stranger:
                yield question

    def is_active(self) -> bool:
        """Return True if keepalived has given the addresses to this host."""
        return self._ask_kernel(_SIOCGIFADDR, layout.ACTIVE_LABEL) is not None

    def has_carrier(self) -> bool:
        """Return True if this side's interface exists, and its port on the host is up."""
        flags = self._ask_kernel(_SIOCGIFFLAGS, self.side)
        return flags is not None and bool(struct.unpack_from("H", flags, 16)[0] & _IFF_RUNNING)

    def close(self) -> None:
        self._socket.close()

    def _ask_kernel(self, request: int, interface: str) -> bytes | None:
        """Return the ``ifreq`` that answers a request about an interface, or None if it fails."""
        try:
            return fcntl.ioctl(self._socket, request, struct.pack("40s", interface.encode()))
        except OSError:
            return None


def _packed(mac: str) -> bytes:
    return bytes.fromhex(mac.replace(":", ""))
