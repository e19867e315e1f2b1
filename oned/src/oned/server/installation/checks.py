"""Finds what would keep a new server from working on this machine. Nothing is changed.

A ``Fault`` stops the command, unless the user ignores its ``Check``: any check can be wrong about
an unusual machine. What is only doubtful is a warning.
"""

import asyncio
import ctypes
import errno
import os
import shutil
import socket
import subprocess
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

from oned.agent.formats import mount_table
from oned.base.constants import CA_PORT
from oned.base.errors import JoinError
from oned.config import Config
from oned.fitness.clocks import JUMP_SECONDS, TOLERANCE_SECONDS
from oned.leader_hooks import netlink
from oned.leader_hooks.addresses import Floating
from oned.leader_hooks.interfaces import Interfaces
from oned.net.endpoint import is_own
from oned.server.installation import network
from oned.server.probes.machine import shortage

FREE_BYTES = 1 << 30
"""The least room for the database, its log and the nightly backups."""

EARLIEST = datetime(2026, 1, 1, tzinfo=UTC)
"""A date before this program existed."""

PLAUSIBLE = timedelta(days=10 * 365)
"""How long after ``EARLIEST`` somebody may still install this release."""

CONNECT_SECONDS = 5.0

_TIME_ERROR = 5
_TIMEX_BYTES = 512
_SET_CLOCK = "Correct it, for example with 'timedatectl set-ntp true'"


class Check(StrEnum):
    """What is checked, by its name in ``--ignore``."""

    PORTS = "ports"
    INTERFACE = "interface"
    ADDRESS = "address"
    CLOCK = "clock"
    DISK = "disk"
    RELEASE = "release"


class Fault(NamedTuple):
    """A failed check. ``text`` names the cause and the remedy."""

    check: Check
    text: str


def require(faults: Iterable[Fault], ignored: Collection[str]) -> list[str]:
    """Raise ``JoinError`` with all faults that are not ``ignored``; return those that are."""
    faults = list(faults)
    if standing := [fault for fault in faults if fault.check not in ignored]:
        lines = "".join(f"  {fault.check}: {fault.text}\n" for fault in standing)
        raise JoinError(
            f"This machine is not ready:\n{lines}Nothing was changed. If a check is wrong about"
            f" this machine, add --ignore {standing[0].check}"
        )
    return [fault.text for fault in faults]


def ports_of(config: Config, *, has_authority: bool) -> list[tuple[str, int]]:
    """Return the listen addresses and ports that other machines call."""
    ports = [
        (config.listen_address, config.port),
        (config.peer.listen_address, config.peer.port),
        (config.admin.listen_address, config.admin.port),
    ]
    return [*ports, (config.peer.listen_address, CA_PORT)] if has_authority else ports


def of_ports(ports: Iterable[tuple[str, int]]) -> Iterator[Fault]:
    """Yield a fault for each port on which this machine cannot listen."""
    for host, port in ports:
        is_ipv6 = ":" in host
        try:
            socket.create_server(
                (host, port),
                family=socket.AF_INET6 if is_ipv6 else socket.AF_INET,
                dualstack_ipv6=is_ipv6 and socket.has_dualstack_ipv6(),
            ).close()
        except OSError as error:
            text = f"nothing can listen at {network.with_port(host, port)}: {error.strerror}."
            if error.errno == errno.EADDRINUSE:
                text = f"port {port} is in use. Stop the program that 'ss -ltnp' shows for it."
            yield Fault(Check.PORTS, text)


def of_reach(host: str, ports: Iterable[int], seconds: float = CONNECT_SECONDS) -> Iterator[Fault]:
    """Yield a fault for each of another server's ports that this machine cannot connect to."""
    for port in ports:
        try:
            socket.create_connection((host, port), seconds).close()
        except OSError as error:
            yield Fault(
                Check.PORTS,
                f"port {port} of {host} cannot be reached: {error.strerror or error}. Start the"
                " server there, or open that port in the firewalls of all servers.",
            )


def of_link(floating: Floating) -> Iterator[Fault]:
    """Yield a fault if the floating IP's interface is down."""
    if trouble := netlink.link_trouble(floating.interface):
        yield Fault(Check.INTERFACE, f"this machine {trouble}. Connect it, or give --interface.")


def of_vacancy(floating: Floating) -> Iterator[Fault]:
    """Ask the local network for the floating IP, and yield a fault if a machine has it."""
    if holders := asyncio.run(Interfaces().others(floating)):
        yield Fault(
            Check.ADDRESS,
            f"{floating.address.ip} is taken by another machine ({', '.join(holders)}). Choose an"
            " unused address. To join a zone that has it, run 'oned invite' on its first server.",
        )


def of_own_address(host: str) -> Iterator[Fault]:
    """Yield a fault unless other servers could reach this machine at ``host``."""
    ip = network.as_ip(host) or network.as_ip(network.source_address(host))
    if not is_own(host):
        yield Fault(Check.ADDRESS, f"{host} is not an address of this machine. Give --address.")
    elif ip and ip.is_loopback:
        yield Fault(
            Check.ADDRESS,
            f"{host} is a loopback address, which other servers cannot reach. Give --address.",
        )


def of_listener(config: Config, floating: Floating) -> Iterator[Fault]:
    """Yield a fault if the API is bound to one address, which is not the floating IP."""
    ip = network.as_ip(config.listen_address)
    if not (ip and ip.is_unspecified):
        yield Fault(
            Check.ADDRESS,
            f"with LISTEN_ADDRESS {config.listen_address}, the API would not answer at"
            f" {floating.address.ip}. Remove that setting from {config.path}.",
        )


def of_date(now: datetime, installed: datetime) -> Iterator[Fault]:
    """Yield a fault if a first server's date is impossible: certificates would get it.

    ``installed`` is when this machine wrote this program's files.
    """
    date = f"this machine's clock says {now:%Y-%m-%d %H:%M} UTC"
    if not EARLIEST <= now <= EARLIEST + PLAUSIBLE:
        yield Fault(Check.CLOCK, f"{date}, which cannot be right. {_SET_CLOCK}.")
    elif now < installed - timedelta(seconds=JUMP_SECONDS) < EARLIEST + PLAUSIBLE:
        yield Fault(Check.CLOCK, f"{date}, before OneZone was installed here. {_SET_CLOCK}.")


def of_clock(asked: float, theirs: float, answered: float) -> Iterator[Fault]:
    """Yield a fault if the zone read the time ``theirs`` outside of this machine's request."""
    ahead = max(asked - theirs, 0) or min(answered - theirs, 0)
    if abs(ahead) > TOLERANCE_SECONDS:
        yield Fault(
            Check.CLOCK,
            f"this machine's clock is {timedelta(seconds=round(abs(ahead)))}"
            f" {'ahead of' if ahead > 0 else 'behind'} the zone's; at most"
            f" {TOLERANCE_SECONDS:g} seconds are allowed. {_SET_CLOCK}.",
        )


def of_release(own: str, theirs: str) -> Iterator[Fault]:
    """Yield a fault if this machine has another release than the zone."""
    if own != theirs:
        yield Fault(
            Check.RELEASE,
            f"this machine has release {own}, and the zone has {theirs}. Install {theirs} here.",
        )


def of_disk(var: Path) -> Iterator[Fault]:
    """Yield a fault if the state directory cannot be written, is nearly full, or is not local."""
    directory = next(path for path in (var, *var.parents) if path.exists()).resolve()
    disk = os.statvfs(directory)
    free = disk.f_bavail * disk.f_frsize
    lack = shortage(disk) or (f"{free >> 20} MiB are free" if free < FREE_BYTES else "")
    if not os.access(directory, os.W_OK):
        yield Fault(Check.DISK, f"{directory} cannot be written. Check how it is mounted.")
    elif lack:
        yield Fault(Check.DISK, f"the disk of {var} is too full: {lack}. Free or add space.")
    mounts = mount_table.parse(Path("/proc/self/mounts").read_text(errors="replace"))
    if (mount := mount_table.mount_of(mounts, str(directory))).is_network:
        yield Fault(
            Check.DISK,
            f"{var} is on {mount.kind}, but each server needs a disk of its own for its database."
            f" Mount shared storage at {var / 'datastores'} instead.",
        )


def doubts(config: Config, ports: Iterable[tuple[str, int]]) -> Iterator[str]:
    """Yield a warning if the clock is not synchronized, and if a firewall may block these ports.

    The admin port is left out: it asks for no login, and no other server calls it.
    """
    if ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(_TIMEX_BYTES)) == _TIME_ERROR:
        yield (
            f"this machine's clock, now {datetime.now(UTC):%Y-%m-%d %H:%M} UTC, is not"
            f" synchronized. The servers' clocks must stay within {TOLERANCE_SECONDS:g} seconds:"
            " run 'timedatectl set-ntp true'."
        )
    numbers = [str(port) for _, port in ports if port != config.admin.port]
    if _output("firewall-cmd", "--state").strip() == "running":
        allowed = _output("firewall-cmd", "--list-ports").split()
        if closed := [f"--add-port={port}/tcp" for port in numbers if f"{port}/tcp" not in allowed]:
            yield (
                "firewalld may block the server's ports. To open them: firewall-cmd --permanent"
                f" {' '.join(closed)} && firewall-cmd --reload"
            )
    rules = _output("ufw", "status")
    if "Status: active" in rules and not all(port in rules for port in numbers):
        yield f"ufw may block the server's ports. To open them: ufw allow {','.join(numbers)}/tcp"


def _output(program: str, *arguments: str) -> str:
    """Return what a program prints, or "" if it is missing or hangs."""
    if path := shutil.which(program):
        with suppress(OSError, subprocess.TimeoutExpired):
            return subprocess.run(  # noqa: S603 (fixed commands)
                [path, *arguments],
                capture_output=True,
                text=True,
                timeout=CONNECT_SECONDS,
                check=False,
                env=os.environ | {"LC_ALL": "C"},
            ).stdout
    return ""
