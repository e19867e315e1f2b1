"""Floating IPs that expire unless this server leads.

A leader that is killed or frozen cannot remove its address, so the kernel does. The address has a
lifetime, which is renewed only while a majority confirms the leader. Two machines share the address
for at most one lifetime, and the new leader keeps announcing it until then.
"""

import asyncio
import time
from enum import StrEnum
from typing import TYPE_CHECKING

import structlog

from oned.base.background import Supervisor
from oned.base.errors import HookError
from oned.leader_hooks.addresses import plan_puts, plan_removals
from oned.leader_hooks.interfaces import ANSWER_SECONDS, Interfaces

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from oned.leader_hooks.addresses import Floating

__all__ = ["FloatingAddresses"]

ANNOUNCE_SECONDS = 5.0
"""How long to announce a new address. This is longer than any address's lifetime."""

ANNOUNCE_PAUSE_SECONDS = 0.1
"""The pause between a probe for other holders and the next announcement."""

SOONER_SECONDS = 0.05
"""The retry interval while this server is the leader but does not have the address yet."""

SCRIPT_SECONDS = 10.0
"""How long to look for a script's address at that interval."""

CONFIRMED_SECONDS = 0.25
"""The maximum age of a leadership confirmation when the kernel gets the renewal.

In between, the process may be paused, or the thread may wait for a CPU.
"""

PROBES = 3
"""How many times a solo server probes for another holder of its address."""

ASK_SECONDS = 2.0
"""The interval between probes, once the old leader's address must have expired."""

REPEAT_SECONDS = 60.0
"""The minimum interval between log lines about the same problem."""

_IN_USE = (
    "{} is in use by {}: a server with SERVER_ID = -1 does not take an address that another"
    " machine has"
)
_log = structlog.get_logger()


class AddressProblem(StrEnum):
    """Why an address may be on several machines, or on none."""

    ELSEWHERE = "elsewhere"
    """Another machine answers for it, too."""
    NOT_RENEWED = "not_renewed"
    """This server leads, but cannot add or renew the address."""
    PERMANENT = "permanent"
    """It has no lifetime, because its expiry would remove the subnet's other addresses."""
    NOT_REMOVED = "not_removed"
    """This server does not lead, and cannot remove the address."""


_TROUBLES = {
    AddressProblem.ELSEWHERE: "another machine has the floating IP, too:",
    AddressProblem.NOT_RENEWED: "cannot add the floating IP",
    AddressProblem.PERMANENT: "would keep the floating IP after a crash:",
    AddressProblem.NOT_REMOVED: "does not lead, and cannot remove the floating IP",
}


class FloatingAddresses:
    """Adds, renews, announces and removes this machine's floating IPs.

    Args:
        leads: whether a majority has just confirmed that this server leads, or it is solo.
        solo: no election decides the owner, so an address that another machine has is refused.
        reports_others: whether it is a problem if another machine answers beside an elected leader.

    Attributes:
        known: each address that this server holds or has a problem with, and that problem.
    """

    def __init__(
        self,
        leads: Callable[[], bool] = lambda: True,
        *,
        solo: bool = False,
        reports_others: bool = True,
    ) -> None:
        self._reports_others = reports_others
        self._leads = leads
        self._solo = solo
        self._interfaces = Interfaces()
        self._announce_until: dict[Floating, float] = {}
        self._logged: dict[tuple[Floating, str], float] = {}
        self.known: dict[Floating, AddressProblem | None] = {}

    async def expire(self, addresses: Sequence[Floating]) -> None:
        """Give a lifetime to leftover permanent addresses, such as those that ``vip.sh`` adds."""
        for floating in addresses:
            try:
                await self._put(floating, wanted=False)
            except HookError as error:
                self._warn(floating, "left by another", str(error))
            self.known.pop(floating, None)

    async def check_unused(self, addresses: Sequence[Floating]) -> None:
        """On a solo server, refuse addresses that another machine answers for.

        An elected leader does not probe. The old leader's machine may keep the address until it
        expires, and clients are waiting.

        Raises:
            HookError: with the Ethernet address of that machine.
        """
        for floating in addresses if self._solo else ():
            for _ in range(PROBES):
                others = await self._interfaces.others(floating, sudo=True)
                if others:
                    raise HookError(_IN_USE.format(floating.address.ip, ", ".join(others)))

    async def hold(self, addresses: Sequence[Floating], *, added: bool = True) -> None:
        """Add, renew and announce addresses until cancelled.

        With ``added=False``, another program adds them, and renewal starts once they appear. A
        failed renewal is recorded and retried.

        Raises:
            HookError: ``added`` is set and an address cannot be added at first, or this server is
                solo and another machine has taken an address.
        """
        try:
            async with Supervisor() as supervisor:
                tasks = []
                for floating in addresses:
                    held = asyncio.Event()
                    renewal = self._renew(floating, held, wanted=added)
                    tasks.append(supervisor.awaited("renewal", renewal))
                    probing = self._announce_and_probe(floating, held)
                    tasks.append(supervisor.awaited("announcement", probing))
                await (asyncio.gather(*tasks) if tasks else asyncio.Event().wait())
        finally:
            for floating in addresses:
                self.known.pop(floating, None)

    async def release(self, addresses: Sequence[Floating]) -> None:
        """Remove the floating IPs from their interfaces, trying all even if one fails.

        Raises:
            HookError: an address could not be removed. That is also recorded for ``/status``.
        """
        failures = []
        for floating in addresses:
            try:
                await self._remove(floating)
            except HookError as error:
                self._set_problem(floating, AddressProblem.NOT_REMOVED, str(error))
                failures.append(str(error))
        if failures:
            raise HookError("; ".join(failures))

    async def obstacle(self, addresses: Sequence[Floating]) -> str:
        """Return the first reason why this server could not hold one of these addresses, or ""."""
        for floating in addresses:
            is_held = self.known.get(floating, AddressProblem.NOT_RENEWED) is None
            if obstacle := await self._interfaces.obstacle(floating, is_held=is_held):
                return obstacle
        return ""

    def failure(self) -> str:
        """Return a message about the first address that cannot be added or renewed, or ""."""
        failing = [
            floating
            for floating, problem in self.known.items()
            if problem is AddressProblem.NOT_RENEWED
        ]
        return f"{_TROUBLES[AddressProblem.NOT_RENEWED]} {failing[0].address.ip}" if failing else ""

    def report(self) -> dict[str, str | None]:
        """Return each address with its problem, for ``/status``."""
        return {
            str(floating.address): problem and problem.value
            for floating, problem in self.known.items()
        }

    def troubles(self) -> Iterator[str]:
        """Yield a phrase about this server for each address's problem, for ``onezone show``."""
        for floating, problem in self.known.items():
            if problem is not None:
                yield f"{_TROUBLES[problem]} {floating.address.ip}"

    async def _renew(self, floating: Floating, held: asyncio.Event, *, wanted: bool) -> None:
        """Keep renewing an address until cancelled, and set ``held`` once this machine has it.

        With ``wanted``, this adds the address, and raises ``HookError`` if that fails at first.
        Otherwise it waits for a script to add it. All other errors are recorded and retried.
        """
        # Until its first renewal, a script's IPv6 address can become the source of connections.
        expected_until = time.monotonic() + SCRIPT_SECONDS
        while True:
            pace = self._interfaces.pace
            try:
                had, has = await self._put(floating, wanted=wanted)
            except HookError as error:
                if wanted and not held.is_set():
                    raise
                self._set_problem(floating, AddressProblem.NOT_RENEWED, str(error))
                await asyncio.sleep(pace.renewal)
                continue
            self._clear_problem(floating, AddressProblem.NOT_RENEWED)
            if has and not (had and held.is_set()):
                held.set()
                self.known.setdefault(floating, None)
                self._announce_until[floating] = time.monotonic() + ANNOUNCE_SECONDS
                _log.info("floating address held", address=str(floating.address))
            wanted = wanted or has
            is_expected = not has and (wanted or time.monotonic() < expected_until)
            await asyncio.sleep(SOONER_SECONDS if is_expected else pace.renewal)

    async def _announce_and_probe(self, floating: Floating, held: asyncio.Event) -> None:
        """Once ``held`` is set, announce an address and probe for conflicts, until cancelled.

        Announcements last while another machine may still have it. On a conflict, a solo server
        removes the address and raises ``HookError``.
        """
        await held.wait()
        # A frozen former leader's kernel answers an IPv6 probe to all neighbours, and so takes the
        # clients back. Do not probe until its address has expired.
        is_patient = floating.address.version == 6 and not self._solo  # noqa: PLR2004
        probe_from = self._announce_until[floating] if is_patient else 0.0
        while True:
            if not self._leads():
                await asyncio.sleep(SOONER_SECONDS)
                continue
            if time.monotonic() < self._announce_until[floating]:
                try:
                    await self._interfaces.announce(floating)
                except HookError as error:
                    self._warn(floating, "not announced", str(error))
            if time.monotonic() < probe_from:
                await asyncio.sleep(ANSWER_SECONDS + ANNOUNCE_PAUSE_SECONDS)
                continue
            others = await self._interfaces.others(floating)
            if not others:
                self._clear_problem(floating, AddressProblem.ELSEWHERE)
            elif self._leads():
                self._announce_until[floating] = time.monotonic() + ANNOUNCE_SECONDS
                if self._reports_others or self._solo:
                    self._set_problem(
                        floating, AddressProblem.ELSEWHERE, f"{', '.join(others)} has it, too"
                    )
                if self._solo:
                    await self._remove(floating)
                    raise HookError(_IN_USE.format(floating.address.ip, ", ".join(others)))
            announces = time.monotonic() < self._announce_until[floating]
            await asyncio.sleep(ANNOUNCE_PAUSE_SECONDS if announces else ASK_SECONDS)

    def _set_problem(self, floating: Floating, problem: AddressProblem, error: str) -> None:
        """Record an address's problem in ``known``, and log it at a limited rate."""
        self.known[floating] = problem
        self._warn(floating, problem, error)

    def _clear_problem(self, floating: Floating, problem: AddressProblem) -> None:
        """Mark an address as healthy, if ``problem`` is the one recorded for it."""
        if self.known.get(floating) is problem:
            self.known[floating] = None

    def _warn(self, floating: Floating, trouble: str, error: str) -> None:
        """Log a warning, at most once in ``REPEAT_SECONDS`` for each address and trouble."""
        now = time.monotonic()
        if now > self._logged.get((floating, trouble), 0.0):
            self._logged[floating, trouble] = now + REPEAT_SECONDS
            address = str(floating.address)
            _log.warning("floating address", address=address, trouble=trouble, error=error)

    async def _put(self, floating: Floating, *, wanted: bool) -> tuple[bool, bool]:
        """Add or renew an address if it is ``wanted`` and this server leads.

        In any role, a permanent leftover of the address gets a lifetime. But if its expiry would
        remove the subnet's other addresses, the address is made permanent, and that is recorded as
        a problem.

        Returns:
            Whether this machine had the address before, and whether it has it now.
        """
        until = time.monotonic() + CONFIRMED_SECONDS
        leads = wanted and self._leads()
        interface = floating.interface
        present = await self._interfaces.addresses(interface)
        if present is None:
            if wanted:
                raise HookError(f"interface {interface} does not exist")
            return False, False
        had = has = any(assigned.address == floating.address for assigned in present)
        for put in plan_puts(floating, present, leads=leads):
            permanent = False
            try:
                await self._interfaces.spare(interface, put.address, present)
            except HookError as error:
                permanent = True
                self._set_problem(floating, AddressProblem.PERMANENT, str(error))
            else:
                self._clear_problem(floating, AddressProblem.PERMANENT)
            if await self._interfaces.put(interface, put, permanent=permanent, until=until):
                has = has or put.address == floating.address
        return had, has

    async def _remove(self, floating: Floating) -> None:
        """Remove a floating IP from its interface and from ``known``, or raise ``HookError``."""
        present = await self._interfaces.addresses(floating.interface) or []
        for address in plan_removals(floating, present):
            await self._interfaces.spare(floating.interface, address, present)
            await self._interfaces.remove(floating.interface, address)
            _log.info("floating address removed", address=str(address))
        self.known.pop(floating, None)
