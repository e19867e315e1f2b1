"""Connects to a TCP port of a guest, and never to another machine with that address.

A lease proves little: its network may overlap with the host's own. So the kernel's tables must show
that the address is on the guest's Ethernet segment, with the MAC address behind its tap device.
"""

from __future__ import annotations

import asyncio
import json
import os
import socket
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any

from oned.agent.errors import Failed
from oned.agent.linux import programs
from oned.agent.protocol import Nic

CONNECT_SECONDS = 10
_PROBES, _PROBE_SECONDS = 20, 0.5
"""Long enough for the kernel to replace an outdated ARP entry."""
_DISCARD_PORT = 9
_ALL_NODES = "ff02::1"
_ECHO_SECONDS = 2


async def connect(nic: Nic, ip: str, port: int) -> socket.socket:
    """Connect to the guest behind ``nic``, and return a blocking socket or raise ``Failed``."""
    device = await _direct_route(nic, ip)
    await _await_guest(nic, ip, device)
    with ExitStack() as stack:
        try:
            peer = stack.enter_context(socket.create_connection((ip, port), CONNECT_SECONDS))
        except OSError as error:
            raise Failed(f"Cannot connect to {ip}:{port}: {error.strerror or error}") from None
        if not await _leads_to_guest(nic, ip, device):
            raise Failed(f"Another machine has taken the address {ip}")
        stack.pop_all()
    peer.settimeout(None)
    peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return peer


async def _direct_route(nic: Nic, ip: str) -> str:
    """Return the interface through which the host routes to ``ip``.

    Raises ``Failed`` unless the route is direct, and uses the NIC's bridge or an interface on its
    segment.
    """
    try:
        (route,) = await _table("ip", "route", "get", ip)
    except programs.ProgramFailed:
        route = {}
    device = str(route.get("dev", ""))
    # Only local, broadcast and multicast routes have a type.
    is_direct = device and not route.keys() & {"gateway", "via", "type"}
    if not (is_direct and _share_segment(device, nic["bridge"])):
        raise Failed(
            f"The host has no direct route to a guest at {ip}. It needs another address of that"
            f" subnet on the bridge {nic['bridge']}"
        )
    return device


def _share_segment(device: str, bridge: str) -> bool:
    """Return True if two interfaces are on the same Ethernet segment.

    This sends a random datagram from one to the other by IPv6 multicast, which needs no setup.
    """
    if device == bridge:
        return True
    nonce = os.urandom(16)
    udp = partial(socket.socket, socket.AF_INET6, socket.SOCK_DGRAM)
    with suppress(OSError), udp() as sender, udp() as receiver:
        receiver.bind((_ALL_NODES, 0, 0, socket.if_nametoindex(bridge)))
        receiver.settimeout(_ECHO_SECONDS)
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
        sender.sendto(
            nonce, (_ALL_NODES, receiver.getsockname()[1], 0, socket.if_nametoindex(device))
        )
        return receiver.recv(len(nonce)) == nonce
    return False


async def _await_guest(nic: Nic, ip: str, device: str) -> None:
    """Send probes until ``ip`` resolves to the guest's NIC, or raise ``Failed`` after a timeout."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        for _ in range(_PROBES):
            probe.sendto(b"", (ip, _DISCARD_PORT))  # makes the kernel send an ARP request
            if await _leads_to_guest(nic, ip, device):
                return
            await asyncio.sleep(_PROBE_SECONDS)
    raise Failed(f"The guest does not answer at {ip} with its MAC address {nic['mac']}")


async def _leads_to_guest(nic: Nic, ip: str, device: str) -> bool:
    """Return True if ARP maps ``ip`` to the NIC's MAC, and the bridge maps that to its tap only."""
    neighbours = await _table("ip", "neighbour", "show", "to", ip, "dev", device)
    if [neighbour.get("lladdr") for neighbour in neighbours] != [nic["mac"]]:
        return False
    learned = await _table("bridge", "fdb", "show", "br", nic["bridge"])
    return {entry["ifname"] for entry in learned if entry["mac"] == nic["mac"]} == {nic["tap"]}


async def _table(program: str, *arguments: str) -> list[dict[str, Any]]:
    """Run ``ip`` or ``bridge`` with JSON output, and return the rows."""
    output = await programs.run(program, "-json", *arguments, seconds=CONNECT_SECONDS)
    return list(json.loads(output or "[]"))
