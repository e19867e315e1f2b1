"""Applies a change of a network to a running guest."""

from __future__ import annotations

from oned.agent import network
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.guests import machines
from oned.agent.protocol import Result
from oned.agent.protocol.devices import Relink


async def relink(attempt: Attempt, work: Relink) -> Result:
    """Apply new network settings and bandwidth limits to the order's NICs, if the guest runs."""
    machine = work["machine"]
    nics = work["nics"]
    if not await machines.is_running(attempt.system, machine):
        return {"outcome": "done", "running": False}
    await attempt.say(f"Updating the network of {machine['domain']}")
    await network.update(attempt, nics, work["former"])
    await network.limit(attempt, machine, nics)
    return {"outcome": "done"}


ACTIONS = {"relink": Action(relink)}
