"""A machine's network cards, as a server with or without rights of its own may use them.

With ``CAP_NET_ADMIN`` and ``CAP_NET_RAW`` it speaks to the kernel. Else it runs ``ip address`` and
``arping`` through ``sudo``, which the rules allow that OpenNebula ships.
"""

from __future__ import annotations

import asyncio
import re
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

import structlog

from oned.errors import HookError
from oned.leader_hooks import neighbours, netlink
from oned.leader_hooks.addresses import dependents
from oned.leader_hooks.process import Result, execute

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from oned.leader_hooks.addresses import Floating, Interface, Present, Put

__all__ = ["Cards", "Pace"]


@dataclass(frozen=True, slots=True)
class Pace:
    """How long an address lives, in whole seconds, and how often it is renewed.

    The kernel removes an address up to half a second late. Two renewals may be late or missed.
    """

    lifetime: int
    renewal: float


DIRECT = Pace(lifetime=2, renewal=0.5)
SUDO = Pace(lifetime=3, renewal=1.0)
"""Each renewal is a process, and a line in the log of ``sudo``."""

ANSWER_SECONDS = 0.4
"""How long others may take to say that they have an address."""

COMMAND_SECONDS = 5.0
"""For one ``ip`` or ``arping``."""

_SYSCTL = Path("/proc/sys/net/ipv4/conf")
_log = structlog.get_logger()
_T = TypeVar("_T")


class Cards:
    """Reads and changes addresses, and talks with neighbours.

    Attributes:
        pace: at which addresses are to be renewed.
    """

    def __init__(self) -> None:
        self.pace = DIRECT
        # The kernel may keep a caller waiting, for its lock of all network settings above all.
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="addresses")

    async def addresses(self, interface: str) -> list[Present] | None:
        """The addresses of an interface; None if it does not exist."""
        return await self._kernel(netlink.list_addresses, interface)

    async def put(self, interface: str, put: Put, *, permanent: bool, until: float) -> bool:
        """Add or renew an address, unless it is later than ``until`` when the kernel gets to it.

        Raises:
            HookError: it cannot be done.
        """
        lifetime = None if permanent else self.pace.lifetime

        def work() -> bool:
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
        options = ["valid_lft", seconds, "preferred_lft", seconds]
        if put.address.version == 6:  # noqa: PLR2004
            options.append("nodad")
        if not put.route:
            options.append("noprefixroute")
        await _sudo_ip("replace", str(put.address), "dev", interface, *options)
        return True

    async def remove(self, interface: str, address: Interface) -> None:
        """Remove an address.

        Raises:
            HookError: it cannot be done.
        """
        try:
            await self._kernel(netlink.remove, interface, address)
        except PermissionError:
            await _sudo_ip("del", str(address), "dev", interface)

    async def spare(self, interface: str, address: Interface, present: Sequence[Present]) -> None:
        """See to it that the subnet's other addresses stay when this one goes.

        Raises:
            HookError: they would not.
        """
        others = dependents(address, present)
        if others and not await self._run(_promote, interface):
            raise HookError(
                f"{', '.join(map(str, others))} would go with {address}: set"
                f" net.ipv4.conf.{interface}.promote_secondaries to 1"
            )

    async def announce(self, floating: Floating) -> None:
        """Tell the neighbours that the address is here.

        Raises:
            HookError: it cannot be done.
        """
        interface, address = floating.interface, floating.address.ip
        hardware = netlink.hardware_address(interface)
        if hardware is None:
            return  # no Ethernet: nobody remembers a place
        try:
            frames = neighbours.announcements(hardware, address)
            await self._run(neighbours.send, interface, frames)
        except PermissionError:
            if not _has_arping(floating):
                raise HookError("neither CAP_NET_RAW nor arping") from None
            for form in ("-U", "-A"):
                await _sudo("arping", "-c", "1", form, "-I", interface, str(address))
        except OSError as error:
            raise HookError(str(error)) from error

    async def others(self, floating: Floating, *, sudo: bool = False) -> list[str]:
        """The Ethernet addresses of other machines that say that they have the address.

        Without ``CAP_NET_RAW`` nobody is asked, unless ``sudo`` may be used for it.
        """
        interface, address = floating.interface, floating.address.ip
        hardware = netlink.hardware_address(interface)
        if hardware is None:
            return []
        try:
            question = await self._run(neighbours.Question, interface, hardware, address)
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
        finally:
            self._thread.submit(question.close)

    async def _kernel(self, work: Callable[..., _T], *arguments: object) -> _T:
        try:
            return await self._run(work, *arguments)
        except PermissionError:
            raise
        except OSError as error:
            raise HookError(f"the kernel refuses an address: {error.strerror}") from error

    async def _run(self, work: Callable[..., _T], *arguments: object) -> _T:
        return await asyncio.get_running_loop().run_in_executor(self._thread, work, *arguments)


def _promote(interface: str) -> bool:
    """Let the first secondary address take the place of a primary one that goes."""
    switches = [_SYSCTL / name / "promote_secondaries" for name in (interface, "all")]
    try:
        if not any(switch.read_text().strip() == "1" for switch in switches):
            switches[0].write_text("1")
            _log.info("secondary addresses are promoted from now on", interface=interface)
    except OSError:
        return False
    return True


def _has_arping(floating: Floating) -> bool:
    return floating.address.version == 4 and shutil.which("arping") is not None  # noqa: PLR2004


async def _sudo_ip(*arguments: str) -> None:
    result = await _sudo("ip", "address", *arguments)
    if result.code:
        raise HookError(f"ip address {' '.join(arguments)}: {result.output}")


async def _sudo(*command: str) -> Result:
    return await execute("sudo", "-n", *command, seconds=COMMAND_SECONDS)
