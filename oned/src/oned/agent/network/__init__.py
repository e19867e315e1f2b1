"""Connects the NICs of guests to the host's network, and enforces their security groups.

A *tap* is the host's device for a NIC, which libvirt creates. A *bridge link* holds a virtual
network's settings for its bridge.

Begin reading here: an action calls ``before`` and ``after`` around adding a NIC, and ``clean``
after removing it.

actor      the caller of these steps
backend    these steps for each kind of network
segment    a bridge that several VMs share, and its stored settings
bridge     Linux bridges and Open vSwitch
uplinks    physical, VLAN and VXLAN devices
firewall   stores and loads the rules of security groups
diagnosis  gathers facts for a check of the host
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping, Sequence

from oned.agent.errors import AgentError, Failed, Unavailable
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.tuning import TUNING
from oned.agent.findings import networks
from oned.agent.network import firewall
from oned.agent.network.actor import Actor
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
"""The network backends, by a network's VN_MAD."""


async def before(attempt: Actor, nics: Sequence[Nic]) -> None:
    """Load the firewall rules and prepare the bridges of NICs, before their taps are created."""
    await firewall.require(attempt.system, nics)
    for nic in nics:
        await _backend(nic).before(attempt, nic)


async def after(attempt: Actor, nics: Sequence[Nic]) -> None:
    """Ensure that the NICs' firewall rules are loaded, and set their taps' VLANs and MTU."""
    await firewall.require(attempt.system, nics)
    for nic in nics:
        await _backend(nic).after(attempt, nic)


async def clean(attempt: Actor, nics: Iterable[Nic]) -> None:
    """Clean up after NICs whose taps are gone: remove their reserved ports, and any VLAN or
    VXLAN bridge now unused.
    """
    for nic in nics:
        await _backend(nic).clean(attempt, nic)


async def update(attempt: Actor, nics: Iterable[Nic], former: Mapping[str, Uplink | None]) -> None:
    """Apply new network settings to existing taps. ``former`` has the old uplinks, by tap."""
    for nic in nics:
        await _backend(nic).before(attempt, nic, former.get(nic["tap"]))
        await after(attempt, [nic])


async def limit(attempt: Attempt, machine: Machine, nics: Iterable[Nic]) -> None:
    """Apply the bandwidth limits of each of ``nics`` that has any to the running guest.

    They may have changed since the guest was started or saved.
    """
    tuning = attempt.system.facet(TUNING)
    for nic in nics:
        if "limits" in nic:
            await attempt.check()
            await tuning.set_bandwidth(machine["uuid"], nic["mac"], nic["limits"], attempt.lock)


async def restore_limits(attempt: Attempt, machine: Machine) -> None:
    """Apply the current bandwidth limits to a guest that was restored from a file.

    ``Failed`` is only reported as progress, because the guest must not stay paused for the sake of
    a limit.
    """
    try:
        await limit(attempt, machine, machine.get("nics", ()))
    except Failed as error:
        await attempt.say(f"{machine['domain']} keeps its former bandwidth limits: {error}")


async def diagnose(
    system: System, needs: Iterable[NetworkNeed], skipped: list[str] | None = None
) -> list[str]:
    """Return a message for each problem that this host has with these networks.

    Networks with the same problem share one message. What cannot be checked is added to
    ``skipped``.
    """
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
    if skipped is not None:
        skipped += survey.skipped
    return [f"{networks.named(list(ids))}: {fault}" for fault, ids in affected.items()]


def _backend(nic: Nic) -> Backend:
    """Return a NIC's backend. Raise ``AgentError`` if this release lacks it."""
    if (name := nic["backend"]) not in BACKENDS:
        raise AgentError(f"This release has no network backend {name}. Finish the zone's upgrade")
    return BACKENDS[name]
