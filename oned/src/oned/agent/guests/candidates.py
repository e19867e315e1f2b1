"""Has this host's libvirt judge a domain, before a running guest is stopped for it."""

from __future__ import annotations

from oned.agent.errors import Failed, Unavailable
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.compatibility import COMPATIBILITY
from oned.agent.protocol.migration import Candidate


async def check(attempt: Attempt, uuid: str, candidate: Candidate, refusal: str) -> None:
    """Raise ``Failed``, with ``refusal`` and the cause, if this host cannot run the domain.

    If libvirt gives no verdict, only add a warning to the order's result.
    """
    try:
        objection = await attempt.system.facet(COMPATIBILITY).objection(uuid, candidate)
    except (Failed, Unavailable) as error:
        await attempt.warn(f"Could not check whether the host can run the guest: {error}")
        return
    if objection:
        raise Failed(f"{refusal}: {objection}")
