"""Network backends and the firewall. Each action that adds or removes a NIC runs these steps."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping, Sequence

from oned.agent.errors import AgentError, Failed, Unavailable
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.tuning import TUNING
from oned.agent.findings import networks
from oned.agent.network import firewall
from oned.agent.network.backend import Backend, Bridged, Switched
from oned.agent.network.bridge import LinuxBridge
from oned.agent.network.diagnosis import Survey
from oned.agent.protocol import Machine, Nic
from oned.agent.protocol.checks import NetworkNeed
from oned.agent.protocol.links import Uplink
from oned.agent.system import System

BACKENDS = {
    "dummy": Backend(),
    **dict.fromkeys(("bridge", "fw", "802.1Q", "vxlan"), Bridged(LinuxBridge)),
    **dict.fromkeys(("ovswitch", "ovswitch_vxlan"), Switched()),
}
"""By VN_MAD."""


async def before(attempt: Attempt, nics: Sequence[Nic]) -> None:
    await firewall.require(attempt.system, nics)
    for nic in nics:
        await _backend(nic).before(attempt, nic)


async def after(attempt: Attempt, nics: Sequence[Nic]) -> None:
    await firewall.require(attempt.system, nics)
    for nic in nics:
        await _backend(nic).after(attempt, nic)


async def clean(attempt: Attempt, nics: Iterable[Nic]) -> None:
    for nic in nics:
        await _backend(nic).clean(attempt, nic)


async def update(
    attempt: Attempt, nics: Iterable[Nic], former: Mapping[str, Uplink | None]
) -> None:
    """Give existing taps their network's new settings."""
    for nic in nics:
        await _backend(nic).before(attempt, nic, former.get(nic["tap"]))
        await after(attempt, [nic])


async def limit(attempt: Attempt, machine: Machine, nics: Iterable[Nic]) -> None:
    """Set the bandwidth limits that may have changed since a guest was started or saved."""
    tuning = attempt.system.facet(TUNING)
    for nic in nics:
        if "limits" in nic:
            await attempt.check()
            await tuning.set_bandwidth(machine["uuid"], nic["mac"], nic["limits"], attempt.lock)


async def restore_limits(attempt: Attempt, machine: Machine) -> None:
    """For a guest that was loaded from a file. It must not stay paused for the sake of a limit."""
    try:
        await limit(attempt, machine, machine.get("nics", ()))
    except Failed as error:
        await attempt.say(f"{machine['domain']} keeps its former bandwidth limits: {error}")


async def diagnose(system: System, needs: Iterable[NetworkNeed]) -> list[str]:
    """Check the host for networks. Those with the same fault share one finding."""
    survey = Survey(system)
    affected: dict[str, dict[int, None]] = {}
    for need in needs:
        try:
            faults = await BACKENDS[need["backend"]].diagnose(survey, need)
        except (Failed, Unavailable) as error:
            faults = [str(error)]
        for fault in faults:
            affected.setdefault(fault, {})[need["id"]] = None
        await asyncio.sleep(0)  # Most facts are read without a pause, and pings need an answer.
    return [f"{networks.named(list(ids))}: {fault}" for fault, ids in affected.items()]


def _backend(nic: Nic) -> Backend:
    if (name := nic["backend"]) not in BACKENDS:
        raise AgentError(f"This release has no network backend {name}. Finish the zone's upgrade")
    return BACKENDS[name]
