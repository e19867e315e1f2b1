"""Changes and announces the addresses of network interfaces, directly or through ``sudo``.

With ``CAP_NET_ADMIN`` and ``CAP_NET_RAW``, the server uses netlink and raw sockets. Otherwise it
runs ``ip address`` and ``arping`` through ``sudo``, as OpenNebula's sudoers rules allow.
"""

import asyncio
import re
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from ipaddress import IPv4Interface
from pathlib import Path
from typing import TYPE_CHECKING

import structlog

from oned.base.errors import HookError
from oned.leader_hooks import neighbours, netlink
from oned.leader_hooks.addresses import dependents
from oned.leader_hooks.process import Result, execute
from oned.leader_hooks.rehearsal import Costly

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from oned.leader_hooks.addresses import Floating, Interface, Present, Put

__all__ = ["Interfaces", "Pace"]


@dataclass(frozen=True, slots=True)
class Pace:
    """The lifetime of an address in whole seconds, and the interval between renewals.

    The kernel removes an address up to half a second late. Two renewals may be late or missed.
    """

    lifetime: int
    renewal: float


DIRECT = Pace(lifetime=2, renewal=0.5)
SUDO = Pace(lifetime=3, renewal=1.0)
"""Slower, because each renewal starts a process and adds a line to the log of ``sudo``."""

ANSWER_SECONDS = 0.4
"""How long to wait for answers to a probe."""

COMMAND_SECONDS = 5.0
"""The timeout of one ``ip`` or ``arping`` command."""

PERMISSION_SECONDS = 10.0
"""The interval at which the right to add addresses is tried. ``sudo`` logs each attempt."""

_NOTHING = IPv4Interface("0.0.0.0/32")
"""The address for testing permissions: the kernel checks the right to add it, and ignores it."""

_SYSCTL = Path("/proc/sys/net/ipv4/conf")
_SYSCTL_IPV6 = Path("/proc/sys/net/ipv6/conf")
_log = structlog.get_logger()


class Interfaces:
    """This machine's network interfaces: changes their addresses, and announces and probes them.

    Attributes:
        pace: the lifetime and renewal interval to use.
    """

    def __init__(self) -> None:
        self.pace = DIRECT
        # Calls into the kernel can block, mostly on its RTNL lock.
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="addresses")
        self._permission = Costly(PERMISSION_SECONDS, PERMISSION_SECONDS)

    async def obstacle(self, floating: Floating, *, is_held: bool) -> str:
        """Return why this server could not hold an address, or "". No address is changed.

        With ``is_held``, the permission to add addresses is not tested.
        """
        interface = floating.interface
        ip = floating.address.ip
        if trouble := await self.run(_interface_trouble, floating):
            return f"{trouble}, for the floating IP {ip}"
        if not is_held and (error := await self._permission.error(lambda: self._try(interface))):
            return f"cannot add the floating IP {ip}: {error}"
        return ""

    async def _try(self, interface: str) -> None:
        """Raise ``HookError`` unless addresses can be added, directly or with sudo. Adds none."""
        try:
            await self._kernel(netlink.put, interface, _NOTHING, DIRECT.lifetime)
        except PermissionError:
            try:
                await _sudo_ip("replace", str(_NOTHING), "dev", interface)
            except HookError as error:
                raise HookError(f"it lacks CAP_NET_ADMIN, and sudo fails: {error}") from error

    async def addresses(self, interface: str) -> list[Present] | None:
        """The addresses of an interface; None if it does not exist."""
        return await self._kernel(netlink.list_addresses, interface)

    async def put(self, interface: str, put: Put, *, permanent: bool, until: float) -> bool:
        """Add or renew an address, and return whether that was done.

        With netlink, nothing is done after the monotonic time ``until``. If netlink is not
        permitted, this and all later calls use ``sudo``, which ignores ``until``.

        Raises:
            HookError: the kernel or ``ip`` refused.
        """
        lifetime = None if permanent else self.pace.lifetime

        def work() -> bool:
            """Set the address with netlink and return True, or return False if it is too late."""
            if time.monotonic() > until:
                return False
            netlink.put(interface, put.address, lifetime, route=put.route)
            return True

        if self.pace is DIRECT:
            try:
                return await self._kernel(work)
            except PermissionError:
                self.pace = SUDO
        seconds = "forever" if permanent else str(self.pace.lifetime)
        options = ["valid_lft", seconds]
        if put.address.version == 6:  # noqa: PLR2004
            options += ["preferred_lft", "0", "nodad"]  # see netlink.put
        else:
            options += ["preferred_lft", seconds]
        if not put.route:
            options.append("noprefixroute")
        await _sudo_ip("replace", str(put.address), "dev", interface, *options)
        return True

    async def remove(self, interface: str, address: Interface) -> None:
        """Remove an address.

        Raises:
            HookError: the kernel or ``ip`` refused.
        """
        try:
            await self._kernel(netlink.remove, interface, address)
        except PermissionError:
            await _sudo_ip("del", str(address), "dev", interface)

    async def spare(self, interface: str, address: Interface, present: Sequence[Present]) -> None:
        """Enable ``promote_secondaries`` if removing this address would remove others too.

        Raises:
            HookError: the interface cannot be set to promote secondaries.
        """
        others = dependents(address, present)
        if others and not await self.run(_promote, interface):
            raise HookError(
                f"{', '.join(map(str, others))} would go with {address}: set"
                f" net.ipv4.conf.{interface}.promote_secondaries to 1"
            )

    async def announce(self, floating: Floating) -> None:
        """Announce the address to the neighbours, if the interface is Ethernet.

        Without ``CAP_NET_RAW``, this uses ``sudo arping``, and does not check its exit code.

        Raises:
            HookError: the kernel refuses the frames, or ``arping`` is needed and cannot be used.
        """
        interface = floating.interface
        address = floating.address.ip
        hardware = netlink.hardware_address(interface)
        if hardware is None:
            return  # not Ethernet, so there are no neighbour caches to update
        try:
            frames = neighbours.announcements(hardware, address)
            await self.run(neighbours.send, interface, frames)
        except PermissionError:
            if not _has_arping(floating):
                raise HookError("neither CAP_NET_RAW nor arping") from None
            for form in ("-U", "-A"):
                await _sudo("arping", "-c", "1", form, "-I", interface, str(address))
        except OSError as error:
            raise HookError(str(error)) from error

    async def others(self, floating: Floating, *, sudo: bool = False) -> list[str]:
        """Probe for the address, and return the MAC addresses of other machines that answer.

        Returns [] if no probe can be sent. Without ``CAP_NET_RAW``, a probe needs ``sudo=True``, an
        IPv4 address and ``arping``.
        """
        interface = floating.interface
        address = floating.address.ip
        hardware = netlink.hardware_address(interface)
        if hardware is None:
            return []
        try:
            question = await self.run(neighbours.Question, interface, hardware, address)
        except PermissionError:
            if not sudo or not _has_arping(floating):
                return []
            options = ("-D", "-c", "2", "-w", "2", "-I", interface)
            result = await _sudo("arping", *options, str(address))
            return re.findall(r"\[((?:[0-9a-f]{2}:){5}[0-9a-f]{2})\]", result.output.lower())
        except OSError as error:  # the interface is down
            _log.debug("nobody can be asked", interface=interface, error=str(error))
            return []
        try:
            await asyncio.sleep(ANSWER_SECONDS)
            return question.others()
        except OSError:  # the interface has gone down meanwhile
            return []
        finally:
            self._thread.submit(question.close)

    async def _kernel[T](self, work: Callable[..., T], *arguments: object) -> T:
        """Return the result of ``work`` from the worker thread.

        Any ``OSError`` except ``PermissionError`` is raised as ``HookError``.
        """
        try:
            return await self.run(work, *arguments)
        except PermissionError:
            raise
        except OSError as error:
            raise HookError(f"the kernel refuses an address: {error.strerror}") from error

    async def run[T](self, work: Callable[..., T], *arguments: object) -> T:
        """Call a blocking function in this object's worker thread, and return its result."""
        return await asyncio.get_running_loop().run_in_executor(self._thread, work, *arguments)


def _interface_trouble(floating: Floating) -> str:
    """Return a message if the interface is missing, down or lacks needed IPv6, and else ""."""
    interface = floating.interface
    if (trouble := netlink.link_trouble(interface)) or floating.address.version == 4:  # noqa: PLR2004
        return trouble
    try:
        is_off = (_SYSCTL_IPV6 / interface / "disable_ipv6").read_text().strip() != "0"
    except OSError:
        is_off = _SYSCTL.exists()  # without /proc/sys, nothing is known
    return f"has IPv6 disabled on {interface}" if is_off else ""


def _promote(interface: str) -> bool:
    """Enable ``promote_secondaries`` on the interface. Return whether it is enabled."""
    switches = [_SYSCTL / name / "promote_secondaries" for name in (interface, "all")]
    try:
        if not any(switch.read_text().strip() == "1" for switch in switches):
            switches[0].write_text("1")
            _log.info("secondary addresses are promoted from now on", interface=interface)
    except OSError:
        return False
    return True


def _has_arping(floating: Floating) -> bool:
    """Return True if the address is IPv4 and ``arping`` is installed."""
    return floating.address.version == 4 and shutil.which("arping") is not None  # noqa: PLR2004


async def _sudo_ip(*arguments: str) -> None:
    """Run ``sudo ip address`` with these arguments, and raise ``HookError`` if it fails."""
    result = await _sudo("ip", "address", *arguments)
    if result.code:
        raise HookError(f"ip address {' '.join(arguments)}: {result.output}")


async def _sudo(*command: str) -> Result:
    """Run a command with ``sudo -n`` and a timeout, and return its exit code and output."""
    return await execute("sudo", "-n", *command, seconds=COMMAND_SECONDS)
