"""Runs one check of a host's setup: queries the host, then its peers, and compares their answers.

*Test subjects* are the things that one query asks a host to test.

The results are collected in three lists: ``findings``, ``on_request`` (findings of tests that only
a user's request runs), and ``skipped`` (tests that could not be run).
"""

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


@dataclass
class Examination:
    """One check. ``run`` fills in the last five attributes.

    Attributes:
        peers: those of the plan that are not known to be down.
        device: the fence device to ask for its status, if any.
        on_request: the findings about that device, and about a new login.
        unmounted, unshared: as in ``oned.resources.hosts.findings.Findings``.
    """

    ask: Callable[[str, Subjects], Awaitable[Checked]]
    now: Callable[[], int]
    plan: Plan
    peers: list[str] = field(default_factory=list)
    device: FenceDevice | None = None
    findings: list[str] = field(default_factory=list)
    on_request: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    unmounted: tuple[str, ...] = ()
    unshared: tuple[str, ...] = ()

    async def run(self) -> None:
        """Query the host and its peers, and append to ``findings``, ``on_request`` and ``skipped``.

        Raises ``Unreachable`` if the host itself does not answer.
        """
        plan = self.plan
        subjects = self.plan.subjects.copy()
        down = [peer.name for peer in plan.peers if peer.name not in self.peers]
        logins = subjects.get("logins", {})
        subjects["logins"] = {
            host: consequence for host, consequence in logins.items() if host not in down
        }
        asked_at = self.now()
        own = await self.ask(plan.name, subjects)
        self.findings += [*comparison.clock(own, asked_at, self.now()), *comparison.fencing(plan)]
        self.unmounted = tuple(own.get("unmounted", ()))
        self.skipped += [*own["skipped"], *plan.skipped]
        self.skipped += [f"the way to {name}, which the zone cannot reach" for name in down]
        await asyncio.gather(self._compare(own), self._ask_device())
        self.findings += own["findings"]  # Last, because tenants can add networks.

    async def _compare(self, own: Checked) -> None:
        """Have the peers test migration to the host and their shared storage, and add the findings.

        ``own`` is the host's first answer.
        """
        if not self.peers:
            return
        name = self.plan.name
        visit = Subjects(
            visit=Visit(
                host=name, address=self.plan.host.migration_address if self.plan.host else ""
            ),
            logins={name: "VMs cannot migrate"},
            stamps=self.plan.subjects["stamps"],
        )
        answers = await asyncio.gather(*(self._ask_peer(peer, visit) for peer in self.peers))
        peers = {peer: answer for peer, answer in zip(self.peers, answers, strict=True) if answer}
        differing = comparison.differing(own, peers)
        again = [stamp for stamp in visit["stamps"] if stamp["directory"] in differing]
        later = await self.ask(name, Subjects(stamps=again))
        unshared = dict(comparison.unshared(own, peers, later["stamps"]))
        self.unshared = tuple(unshared)
        self.findings += unshared.values()
        self.findings += comparison.migration(own, peers)

    async def _ask_device(self) -> None:
        """Query the host's fence device, if one is set, through the first peer that answers.

        Findings are added to ``on_request``. If no peer answers, the test is added to ``skipped``.
        """
        if self.device is None or self.plan.host is None:
            return
        for peer in self.peers:
            if answer := await self._ask_peer(peer, Subjects(fence=self.device)):
                self.on_request += comparison.power(self.plan.host.oid, peer, answer)
                return
        self.skipped.append("its fence device, because no other host of its cluster answers")

    async def _ask_peer(self, peer: str, subjects: Subjects) -> Checked | None:
        """Return a peer's answer.

        If it is unreachable, note that in ``skipped`` and return None.
        """
        try:
            return await self.ask(peer, subjects)
        except Unreachable as error:
            self.skipped.append(f"the way from {peer}: {error}")
            return None


async def ask(links: Links, factor: float, host: str, subjects: Subjects) -> Checked:
    """Have a host test ``subjects``, and return its validated answer or raise ``Unreachable``.

    ``factor`` multiplies the timeouts.
    """
    query = Check(query="check", **subjects)
    result = await links.ask(Target(SSH, host), query, SERVER.uid, factor)
    if result["outcome"] != "done":
        raise Unreachable(result.get("message", ""))
    try:
        return msgspec.convert(result.get("details"), Checked)
    except msgspec.ValidationError as error:
        raise Unreachable(f"{host} gave an invalid answer: {error}") from None
