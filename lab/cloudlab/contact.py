"""Guests that answer on the lab's network, and a watch that notices when one stops answering."""

import socket
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from lab.cloudlab.cloud import NAME, Cloud, settle, vm_template, with_start_script
from lab.hostlab import guests
from lab.hostlab.processes import LabError, succeeds

PATIENCE_SECONDS = 30
"""How long an emulated guest on a busy machine may take to answer."""

_ECHO_PORT = 7
_MEMORY_MB = 128


@dataclass(frozen=True, slots=True)
class LaxGuest:
    """A guest that depends on the unsafe defaults of release 0.7.

    Its security group allows only ping, but it also answers on a TCP port. It does so at its
    ``leased`` address, and at one that it has simply ``taken``.
    """

    vm: int
    network: int
    leased: str
    taken: str


def start_lax_guests(cloud: Cloud) -> list[LaxGuest]:
    """Start one such guest on a new ``bridge`` network, and one on a new ``fw`` network."""
    lab = cloud.lab
    image = cloud.import_image("linux", guests.linux())
    group = cloud.ensure("secgroup", "ping", "RULE = [RULE_TYPE = INBOUND, PROTOCOL = ICMP]")
    started = []
    for number, driver in ((80, "bridge"), (90, "fw")):
        leased, taken = lab.address(number), lab.address(number + 1)
        link = f"VN_MAD = {driver} BRIDGE = br0 AR = [TYPE = IP4, IP = {leased}, SIZE = 2]"
        network = cloud.ensure("vn", driver, link, -1)
        nic = f"NETWORK = {driver}, SECURITY_GROUPS = {group}"
        template = vm_template(image, _MEMORY_MB).replace(f"NETWORK = {NAME}", nic)
        script = f"#!/bin/sh\nifconfig eth0:1 {taken}\nnc -ll -p {_ECHO_PORT} -e cat &\n"
        vm = cloud.deploy(with_start_script(template, script.encode()), lab.hosts[0])
        started.append(LaxGuest(vm, network, leased, taken))
    return started


def pings(address: str, seconds: int = 2) -> bool:
    return succeeds("busybox", "ping", "-c", 1, "-W", seconds, address)


def connects(address: str) -> bool:
    with socket.socket() as connection:
        connection.settimeout(2)
        return connection.connect_ex((address, _ECHO_PORT)) == 0


@contextmanager
def in_touch(watched: Sequence[LaxGuest], pause_seconds: float = 0.2) -> Iterator[None]:
    """Keep one TCP connection to each address of these guests, and ping it, during the block.

    Raises:
        LabError: at the end of the block, if a ping or a connection was lost.
    """
    addresses = [address for guest in watched for address in (guest.leased, guest.taken)]
    settle(lambda: [it for it in addresses if not connects(it)])
    has_ended = threading.Event()

    def talk(connections: Mapping[str, socket.socket]) -> None:
        is_last = False
        while not is_last:
            is_last = has_ended.wait(pause_seconds)
            for address, connection in connections.items():
                if not (_echoes(connection) and pings(address, PATIENCE_SECONDS)):
                    raise LabError(f"the guest at {address} was lost at {time.strftime('%T')}")

    with ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        opened = (socket.create_connection((it, _ECHO_PORT), PATIENCE_SECONDS) for it in addresses)
        connections = dict(zip(addresses, map(stack.enter_context, opened), strict=True))
        talking = pool.submit(talk, connections)
        try:
            yield
        finally:
            has_ended.set()
        talking.result()


def _echoes(connection: socket.socket) -> bool:
    try:
        connection.sendall(b"x")
        return connection.recv(1) == b"x"
    except OSError:
        return False
