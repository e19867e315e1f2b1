"""Actions that fence (power off) another host, or that follow the fencing of a host."""

from __future__ import annotations

import re
from posixpath import dirname
from typing import Literal, TypedDict

from oned.agent import files, storage
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import POLL_SECONDS, Attempt, clock
from oned.agent.facets.fence_agents import FENCE_AGENTS
from oned.agent.protocol import Result, Work
from oned.agent.storage import directories


class PowerOff(TypedDict):
    """Power another host off, unless the Unix time ``expires`` has passed."""

    action: Literal["fence"]
    agent: str
    options: dict[str, str]
    expires: int


async def power_off(attempt: Attempt, work: PowerOff) -> Result:
    """Power another host off with a fence agent.

    Raises ``Failed`` if the agent's name is invalid, the order has expired, or the agent fails.
    """
    if not re.fullmatch(r"fence_\w+", work["agent"]):
        raise Failed("FENCE_AGENT is not the name of a fence agent")
    await attempt.say(f"Running {work['agent']}")
    await attempt.check()
    if attempt.system.now() > work["expires"]:
        raise Failed(
            "The request has expired. If this recurs, check the clocks of hosts and servers"
        )
    agents = attempt.system.facet(FENCE_AGENTS)
    seconds = attempt.order["timeout_seconds"]
    await agents.power_off(work["agent"], work["options"], seconds, attempt.lock)
    return {"outcome": "done"}


async def withdraw(_attempt: Attempt, _work: Work) -> Result:
    """Do nothing, and return success.

    Like any order, this cancels the earlier ones about the same object, and its result proves that
    they have ended.
    """
    return {"outcome": "done"}


async def pause(attempt: Attempt, work: Work) -> Result:
    """Wait for ``seconds``, or until a later order arrives."""
    while clock() < attempt.began + work["seconds"]:
        await attempt.pause(POLL_SECONDS)
    return {"outcome": "done"}


async def set_aside(attempt: Attempt, work: Work) -> Result:
    """Rename the old directory of a VM that was recreated, so that nothing uses or deletes its
    disks.

    The result's warning has the new path. A directory that the VM does not own is left alone.
    """
    directory = work["machine"]["directory"]
    aside = f"{directory}.aside-{attempt.order['id']}"
    if await directories.is_owned(attempt, directory):
        await attempt.check()
        await files.rename(attempt.system, directory, aside)
    if not await attempt.system.exists(aside):
        return {"outcome": "done"}
    await attempt.system.sync(dirname(directory))
    return {"outcome": "done", "warning": f"The old disks are kept in {aside}"}


ACTIONS = {
    "fence": Action(power_off),
    "withdraw": Action(withdraw),
    "pause": Action(pause),
    "set-aside": Action(set_aside, lambda work: storage.mounts(work["machine"])),
}
