"""Network backends. Whatever gives a guest a NIC or takes one away runs these three steps."""

from __future__ import annotations

from collections.abc import Iterable

from oned.agent.attempt import Attempt
from oned.agent.errors import AgentError
from oned.agent.network.backend import Backend
from oned.agent.network.bridge import LinuxBridge
from oned.agent.protocol import Nic

BACKENDS = {"dummy": Backend(), "bridge": LinuxBridge()}
"""By VN_MAD."""


async def before(attempt: Attempt, nics: Iterable[Nic]) -> None:
    for nic in nics:
        await _backend(nic).before(attempt.system, nic)


async def after(attempt: Attempt, nics: Iterable[Nic]) -> None:
    for nic in nics:
        await _backend(nic).after(attempt.system, nic)


async def clean(attempt: Attempt, nics: Iterable[Nic]) -> None:
    for nic in nics:
        await _backend(nic).clean(attempt.system, nic)


def _backend(nic: Nic) -> Backend:
    if (name := nic["backend"]) not in BACKENDS:
        raise AgentError(f"This release has no network backend {name}. Finish the zone's upgrade")
    return BACKENDS[name]
