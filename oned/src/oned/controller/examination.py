"""Carries out the plan of one check: asks the host, then its peers, and compares their answers."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

import msgspec

from oned.agent.protocol.checks import Check, Checked, FenceDevice, Subjects, Visit
from oned.controller.drivers.interface import Unreachable
from oned.controller.links import Links
from oned.model.access.callers import SERVER
from oned.model.tables.orders import SSH, Target
from oned.resources.checks import comparison
from oned.resources.checks.plans import Plan

_PORTS_MAX = 2


@dataclass
class Examination:
    """One check. ``run`` fills in the last three attributes.

    Attributes:
        peers: those of the plan that are not known to be down.
        is_idle: no VM is on the host or on its way there.
        device: the fence device to ask for its status, if any.
        on_request: the findings about that device, and about a new login.
    """

    ask: Callable[[str, Subjects], Awaitable[Checked]]
    now: Callable[[], int]
    plan: Plan
    peers: list[str] = field(default_factory=list)
    is_idle: bool = False
    device: FenceDevice | None = None
    findings: list[str] = field(default_factory=list)
    on_request: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)

    async def run(self) -> None:
        """Raise ``Unreachable`` if the host does not answer."""
        plan = self.plan
        subjects = self.plan.subjects.copy()
        down = [it.name for it in plan.peers if it.name not in self.peers]
        logins = subjects.get("logins", {})
        subjects["logins"] = {host: it for host, it in logins.items() if host not in down}
        if self.peers:
            # libvirt takes the first free port, and a migration would fail if we took it first.
            subjects["listen"] = "all" if self.is_idle else "last"
        asked = self.now()
        own = await self.ask(plan.name, subjects)
        self.findings += [*comparison.clock(own, asked, self.now()), *comparison.fencing(plan)]
        self.skipped += [*own["skipped"], *plan.skipped]
        self.skipped += [f"the way to {it}, which the zone cannot reach" for it in down]
        await asyncio.gather(self._compare(own), self._ask_device())
        self.findings += own["findings"]  # Last, because tenants can add networks.

    async def _compare(self, own: Checked) -> None:
        if not self.peers:
            return
        name = self.plan.name
        visit = Subjects(
            visit=Visit(host=name, ports=own["ports"][:_PORTS_MAX]),
            logins={name: "VMs cannot migrate"},
            stamps=self.plan.subjects["stamps"],
        )
        answers = await asyncio.gather(*(self._ask_peer(it, visit) for it in self.peers))
        peers = {peer: it for peer, it in zip(self.peers, answers, strict=True) if it}
        differing = comparison.differing(own, peers)
        again = [it for it in visit["stamps"] if it["directory"] in differing]
        later = await self.ask(name, Subjects(close=True, stamps=again))
        self.findings += comparison.sharing(own, peers, later["stamps"])
        self.findings += comparison.migration(name, own, peers)

    async def _ask_device(self) -> None:
        if self.device is None or self.plan.host is None:
            return
        for peer in self.peers:
            if answer := await self._ask_peer(peer, Subjects(fence=self.device)):
                self.on_request += comparison.power(self.plan.host.oid, peer, answer)
                return
        self.skipped.append("its fence device, because no other host of its cluster answers")

    async def _ask_peer(self, peer: str, subjects: Subjects) -> Checked | None:
        try:
            return await self.ask(peer, subjects)
        except Unreachable as error:
            self.skipped.append(f"the way from {peer}: {error}")
            return None


async def ask(links: Links, factor: float, host: str, subjects: Subjects) -> Checked:
    """Return a host's validated answer, or raise ``Unreachable``."""
    query = Check(query="check", **subjects)
    result = await links.ask(Target(SSH, host), query, SERVER.uid, factor)
    if result["outcome"] != "done":
        raise Unreachable(result.get("message", ""))
    try:
        return msgspec.convert(result.get("details"), Checked)
    except msgspec.ValidationError as error:
        raise Unreachable(f"{host} gave an invalid answer: {error}") from None
