"""Applies a change of a network to a running guest."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent import machines, network
from oned.agent.action import Action
from oned.agent.attempt import Attempt
from oned.agent.link_protocol import Uplink
from oned.agent.protocol import Machine, Nic, Result


class Relink(TypedDict):
    """``former`` has the uplink that each tap had before."""

    action: Literal["relink"]
    machine: Machine
    nics: list[Nic]
    former: dict[str, Uplink | None]


async def relink(attempt: Attempt, work: Relink) -> Result:
    machine, nics = work["machine"], work["nics"]
    if not await machines.is_running(attempt.system, machine):
        return {"outcome": "done", "running": False}
    await attempt.say(f"Updating the network of {machine['domain']}")
    await network.update(attempt, nics, work["former"])
    await network.limit(attempt, machine, nics)
    return {"outcome": "done"}


ACTIONS = {"relink": Action(relink)}
